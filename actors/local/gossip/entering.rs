//! Enters groups, and compares with peers that hold other rumors.

use actix::{Context, Handler, ResponseFuture};
use chinwag_protocol::rumor::Input;

use super::actor::Gossip;
use crate::wiring::messages::{Enter, StatedHashes};

impl Handler<Enter> for Gossip {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Enter { gid, through }: Enter, _: &mut Context<Gossip>) -> ResponseFuture<()> {
        let has_machine = self.shared.groups.borrow().contains_key(&gid);
        if gid.is_all() && !has_machine && !self.state.settings.membership.on {
            // Without membership, `all` carries no rumors until a user gossips in it. It is entered then.
            return Box::pin(async {});
        }
        let entering = self.drive(&gid, |group, entry, state, out| {
            let through = through.filter(|through| through.nid() != state.nid).map(|through| {
                let nid = through.nid();
                group.note_external_sender(nid, through, &entry.members);
                nid
            });
            let entered = group.wait_for_entry();
            group.input(entry, state, Input::Enter { through }, out);
            Ok(entered)
        });
        let saving = self.state.saving.clone();
        Box::pin(async move {
            match entering {
                // The receiver fails if the group is deleted meanwhile.
                Ok((entered, _)) => drop(entered.await),
                Err(why) => log::debug!(target: "chinwag::gossip", cause:% = why; "{gid} is not entered: {why}"),
            }
            // A process that finds no entry in its file enters anew, and takes the rumors since this entry for history.
            if let Some(saving) = saving {
                saving.saved_unless_hanging().await;
            }
        })
    }
}

impl Handler<StatedHashes> for Gossip {
    type Result = ();

    fn handle(&mut self, StatedHashes { peer, hashes }: StatedHashes, _: &mut Context<Gossip>) {
        for (gid, hash) in hashes {
            if !self.state.groups.borrow().entry(&gid).is_ok_and(|entry| entry.members.contains(&peer)) {
                continue;
            }
            if self.shared.hash(&gid, self.state.now()) == hash {
                if let Some(group) = self.shared.groups.borrow_mut().get_mut(&gid) {
                    group.note_equal_hash();
                }
                continue;
            }
            // A deleted group has nothing to compare.
            let _ = self.drive(&gid, |group, entry, state, out| {
                group.input(entry, state, Input::Differs { peer }, out);
                Ok(())
            });
        }
    }
}
