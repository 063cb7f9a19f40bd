//! The watchers and subscribers of a swarm, which follow the lists of its [history](crate::history).

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use chinwag::Group;
use chinwag_entities::GroupExt;

use crate::history::{DIGESTS, Digest, KEYS, List, Read, ReadDigest, extended};

#[derive(Default)]
pub(crate) struct Audience {
    /// What the watchers of each node have seen, through all its lives. A node watches one key.
    watched: RefCell<BTreeMap<usize, Vec<Digest>>>,
    /// The publications that each node has got.
    heard: RefCell<Vec<(usize, String, Digest)>>,
}

impl Audience {
    /// Gives a node a watcher and a subscriber, which end with it.
    pub(crate) fn start(self: Rc<Audience>, group: &Group, node: usize) {
        let (mut watch, audience) = (group.entity::<List>((node % KEYS).to_string()).watch(ReadDigest), self.clone());
        actix::spawn(async move {
            while let Some(answer) = watch.next().await {
                audience.watched.borrow_mut().entry(node).or_default().extend(answer);
            }
        });
        let subscribing = group.topic::<(String, Digest)>(DIGESTS).messages();
        actix::spawn(async move {
            // it fails only if the node stops or leaves meanwhile
            let Ok(mut messages) = subscribing.await else { return };
            while let Some(message) = messages.next().await {
                self.heard.borrow_mut().extend(message.map(|(key, digest)| (node, key, digest)));
            }
        });
    }

    /// Checks that all have seen only committed versions, no watcher has gone back, no publication has come twice, and the watchers of the
    /// `ready` nodes have the last version. Returns how many answers and publications there were.
    pub(crate) async fn check(&self, group: &Group, ready: &[usize]) -> Result<[usize; 2], String> {
        let mut versions = BTreeMap::new();
        for key in (0..KEYS).map(|key| key.to_string()) {
            let list = group.entity::<List>(&key).send(Read).await.map_err(|why| why.to_string())?;
            let mut digests = vec![Digest::default()];
            list.entries.iter().for_each(|entry| digests.push(extended(digests[digests.len() - 1], *entry)));
            versions.insert(key, digests);
        }
        let (watched, heard) = (self.watched.borrow(), self.heard.borrow());
        let of_node = |node: &usize| &versions[&(node % KEYS).to_string()];
        for (node, seen) in watched.iter() {
            if !seen.is_sorted() || seen.iter().any(|digest| of_node(node).get(digest.0) != Some(digest)) {
                return Err(format!(
                    "the watcher on node {node} has gone back or seen what was not committed: {seen:?}"
                ));
            }
        }
        if let Some(node) =
            ready.iter().find(|node| watched.get(node).and_then(|seen| seen.last()) != of_node(node).last())
        {
            return Err(format!("the watcher on node {node} lacks the last version"));
        }
        let mut distinct = BTreeSet::new();
        for publication @ (node, key, digest) in heard.iter() {
            if versions[key].get(digest.0) != Some(digest) || !distinct.insert(publication) {
                return Err(format!("node {node} has got {digest:?} of the list {key} twice, or without its commit"));
            }
        }
        Ok([watched.values().map(Vec::len).sum(), heard.len()])
    }
}
