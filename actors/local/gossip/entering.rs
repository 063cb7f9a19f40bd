//! Enters groups, and compares with peers that hold other rumors.

use actix::{Context, Handler, ResponseFuture};
use chinwag_protocol::rumor::Input;

use super::actor::Gossip;
use crate::wiring::messages::{Enter, StatedHashes};

impl Handler<Enter> for Gossip {
    type Result = ResponseFuture<()>;

    fn handle(&mut self, Enter { gid, through }: Enter, _: &mut Context<Gossip>) -> ResponseFuture<()> {
        let entering = self.drive(&gid, |group, entry, state, out| {
            if let Some(through) = through.filter(|through| through.nid() != state.nid && group.is_entering) {
                let nid = through.nid();
                group.note_external_sender(nid, through, &entry.members);
                group.input(entry, state, Input::Enter { through: Some(nid) }, out);
            }
            Ok(())
        });
        if let Err(why) = entering {
            log::debug!(target: "chinwag::gossip", cause:% = why; "{gid} is not entered: {why}");
        }
        let saving = self.state.saving.clone();
        Box::pin(async move {
            // A process that finds no birth and no stay in its file is a new node, and is not owed the rumors until then.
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
