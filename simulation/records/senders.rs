//! [`Senders`]: what each node has sent while a rumor spreads.

/// What one node has sent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SentByNode {
    /// Its requests, without idle comparisons.
    pub requests: u64,
    /// Its requests and answers with the payload.
    pub payloads: u64,
}

/// What each node has sent, by its number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Senders(Vec<SentByNode>);

impl Senders {
    pub(crate) fn new(nodes: usize) -> Senders {
        Senders(vec![SentByNode::default(); nodes])
    }

    pub(crate) fn count(&mut self, node: usize, count: impl FnOnce(&mut SentByNode)) {
        if let Some(sent) = self.0.get_mut(node) {
            count(sent);
        }
    }

    /// Returns what all nodes have sent together.
    pub(crate) fn total(&self) -> SentByNode {
        self.combined(u64::saturating_add)
    }

    /// Returns the most requests of one node, and the most payloads of one node.
    pub(crate) fn busiest(&self) -> SentByNode {
        self.combined(u64::max)
    }

    fn combined(&self, combine: fn(u64, u64) -> u64) -> SentByNode {
        self.0.iter().fold(SentByNode::default(), |all, sent| SentByNode {
            requests: combine(all.requests, sent.requests),
            payloads: combine(all.payloads, sent.payloads),
        })
    }
}
