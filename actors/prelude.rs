//! What applications use. The crate `chinwag` has all of it at its root.

pub use chinwag_protocol::prelude::*;

pub use crate::{
    self as actors,
    handle::{Answers, DrainNotice, Draining, Group, Health, Lasting, Member, NodeHandle, TagMap, Tags},
    lifecycle::{Part, PartReport, Phase, Progress},
    local::membership::{self, Event, Events},
    offer::{
        AllMembers, AllMembersAddr, AnyOffer, GroupActor, GroupAddr, Guest, Guests, Idempotent, IdempotentAddr,
        Incoming, KeyPage, Left, Named, Offer, OfferChanges, OneMember, OneMemberAddr, PerKey, Provider, Reducible,
        RemoteAddr, RemoteMessage, RemoteRecipient, Scoped, Singleton, Term, TextError, Tie, TieEnd, WithTextError,
        WrittenState,
    },
    script::Script,
    service::{Scope, Service},
    settings::Settings,
    sharing::{
        Counter, Gap, Map, MapChange, MapChanges, Messages, PresenceChange, PresenceChanges, Present, Subscription,
        Topic, Tracked, WhenSlow,
    },
    takes,
};
