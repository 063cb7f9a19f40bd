//! The cases in which history leaves open whether a node lists a member.

/// Why either outcome is right. Members without local edits must agree nevertheless.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Allowance {
    /// Two calls, or a call and a start, overlap in time, so they have no order.
    ///
    /// `docs/groups.md`: "If two edits conflict, the later one wins"
    Overlap,
    /// No node has confirmed the call, but one may have run it.
    ///
    /// `docs/semantics.md`: "A call runs at most once"
    Unanswered,
    /// Each node that certainly had the edit has lost its state, or is down.
    ///
    /// `docs/groups.md`: "The edit is lost if all nodes that have it lose their state first"
    Lost,
    /// The node ended so soon after a local edit or a declaration that its disk may lack it, or had dropped itself from its view.
    ///
    /// `docs/semantics.md`: "A shared edit lasts while a node has it in memory or on disk"
    Unsaved,
    /// The caller and those that answered may not have heard of the member's start, so they could not overrule it.
    ///
    /// `docs/groups.md`: "or it starts again with `--group`"
    Unheard,
    /// A node without a disk stopped near a fault or with a view of its own, so its farewell may have reached no member.
    ///
    /// `docs/groups.md`: "stops cleanly without a data directory leaves the groups"
    Farewell,
    /// The call went through a view that may be narrowed or part of an overlay. It binds only the nodes that answered.
    ///
    /// `docs/groups.md`: "A private edit changes only the nodes that are called"
    Narrowed,
    /// The node entered a group that was put locally, and may have copied the view of any member.
    ///
    /// `docs/groups.md`: "a newcomer copies the view of the node through which it enters"
    Copied,
    /// A put reached no certain member, so nothing may lead from the new members to the former ones. Nor does anything lead to an
    /// outsider that has put a group of the same name locally.
    ///
    /// `docs/groups.md`: "the members and the new node"
    Unrelated,
    /// A removal named an index while views could differ, so the index may stand for another node or none.
    ///
    /// `docs/semantics.md`: "Each node has its own view of every group"
    StaleKey,
    /// The node deleted the group locally, edited it from outside, or lists only itself. If it is added, it may get the whole group.
    ///
    /// `docs/groups.md`: "A node that a shared edit adds gets the whole group"
    Recreated,
    /// A node that was removed from `all` has rejoined, or another group has named it, which not all nodes need to hear.
    ///
    /// `docs/groups.md`: "returns when it starts again, when an edit of any group names it"
    Readmitted,
    /// The caller may have been removed from `all`, so the others need not compare with it.
    ///
    /// `docs/groups.md`: "The group `all` is the cluster"
    Expelled,
    /// The node is down, and was named while it was down or has met no running node. Nobody may be able to judge it.
    ///
    /// `docs/semantics.md`: "that never answered, stays there as `unreachable`"
    Unjudged,
    /// The node has no seeds, and no node with seeds is certain to know it. It is not checked at all.
    ///
    /// `docs/lifecycle.md`: "give the first node seeds, too"
    Stray,
}
