//! Which member gets a message, of those that offer the actor that handles it.
//!
//! ```text
//! any      the least loaded of a few, or of two that are drawn of many   least_loaded(members, load, draw)
//! by key   always the same member, while it offers the actor             of_key(hash_key(key), members)
//! filters  only members whose tags have certain values                   is_tagged(filters, tag)
//! drains   no member that is about to stop, while there is another       open(members, drains)
//! ```
//!
//! *Any* is the power of two choices (Mitzenmacher 2001): a member's load is old when it is used, and if everybody chose the
//! least loaded member, that member would be overrun until it says so. Two random members suffice for a balance that is nearly
//! as good. Of a few members, the two that are drawn are too often the only busy ones, so all are compared.
//!
//! *By key* is rendezvous hashing (Thaler and Ravishankar 1998): each member has a score for the key, and the highest wins. When
//! a member goes, only its own keys move, and they spread over all others. When a member comes, the only keys that move are those
//! that it gets, which are 1/n of all on average. There is no ring to keep, and nodes that know the same members agree.
//!
//! # The hash
//!
//! It depends on neither the node, the platform nor the version, so that programs in other languages can compute it:
//!
//! 1. The key's hash is the 64-bit FNV-1a hash of the key as a JSON string: the text `ann` is hashed as `"ann"`, with its quotes. Any
//!    other key stands for the text of its JSON without white space, so `42` and `"42"` are one key.
//! 2. A member's score is `mix(hash XOR first)`, where `first` is the number that the first 16 digits of its
//!    [key](crate::identity::NodeAddr::key) are, and `mix` is the finalizer of SplitMix64.
//! 3. Of two equal scores, the member with the lower key wins.

use serde::{Serialize, ser::Error as _};

use crate::{
    identity::Nid,
    value::{ConversionError, Text, Value},
};

/// Chooses two different members at random, and returns the index of the one with the lower load. If both loads are equal, the
/// first choice wins. Returns `None` if there are no members.
///
/// `draw` is a random number, all of whose bits are used.
///
/// ```
/// use chinwag_protocol::routing::of_two;
/// let loads = [7, 0, 7];
/// // whichever two are drawn, the idle member wins if it is one of them
/// assert_eq!(of_two(2, |index| loads[index], 0x1234_5678_9abc_def0), Some(1));
/// assert_eq!(of_two(0, |_| 0, 1), None);
/// ```
pub fn of_two(members: usize, load: impl Fn(usize) -> u64, draw: u64) -> Option<usize> {
    let below = |bound: usize, bits: u64| ((u128::from(bits) * bound as u128) >> 32) as usize;
    match members {
        0 => None,
        1 => Some(0),
        _ => {
            let first = below(members, draw >> 32);
            // one of the others
            let second = below(members - 1, draw & 0xffff_ffff);
            let second = if second >= first { second + 1 } else { second };
            Some(if load(second) < load(first) { second } else { first })
        }
    }
}

/// Returns the index of the least loaded of up to eight members, and of more what [`of_two`] returns. `draw` decides between equal loads.
///
/// ```
/// use chinwag_protocol::routing::{least_loaded, mix};
/// assert!((0..100).all(|draw| least_loaded(3, |index| [1, 0, 1][index], mix(draw)) == Some(1)));
/// ```
pub fn least_loaded(members: usize, load: impl Fn(usize) -> u64, draw: u64) -> Option<usize> {
    // a guess
    const FEW: usize = 8;
    if members > FEW {
        return of_two(members, load, draw);
    }
    (0..members).min_by_key(|index| (load(*index), mix(draw ^ *index as u64)))
}

/// Returns the index of the member that a key belongs to, or `None` if there are no members. The order of the members does not
/// matter. See the [module](self) for the hash.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::{NodeAddr, protocol::routing::{hash_key, of_key}};
/// let members = [8080, 8081, 8082].map(|port| NodeAddr::new("127.0.0.1", port).key());
/// let ann = hash_key("ann")?;
/// let owner = members[of_key(ann, &members).unwrap()];
/// // while its owner stays, the key does too
/// let fewer: Vec<_> = members.into_iter().filter(|member| *member == owner || *member == members[0]).collect();
/// assert_eq!(fewer[of_key(ann, &fewer).unwrap()], owner);
/// # Ok::<(), chinwag_protocol::value::ConversionError>(())
/// ```
pub fn of_key<'a>(hash: u64, members: impl IntoIterator<Item = &'a Nid>) -> Option<usize> {
    let score = |member: &Nid| mix(hash ^ first_digits(member));
    let mut members = members.into_iter().enumerate();
    let (mut owner, first) = members.next()?;
    let mut highest = (score(first), first);
    // the whole keys are compared only where the scores are equal, which makes the choice among 100 members twice as fast as `max`
    for (index, member) in members {
        let score = score(member);
        if score > highest.0 || (score == highest.0 && member < highest.1) {
            owner = index;
            highest = (score, member);
        }
    }
    Some(owner)
}

/// The key of the fact by which a node says that it is about to stop: it still runs what it is sent, and asks for no more.
pub const DRAINING: &str = "draining";

/// Returns the members that a message can go to, of a list in which those that are about to stop come last: all others, or all if there
/// are no others.
///
/// ```
/// use chinwag_protocol::routing::open;
/// let drains = |member: &&str| member.starts_with('-');
/// assert_eq!(open(&["ann", "bob", "-eve"], drains), ["ann", "bob"]);
/// assert_eq!(open(&["-eve"], drains), ["-eve"]);
/// ```
pub fn open<T>(members: &[T], drains: impl Fn(&T) -> bool) -> &[T] {
    match members.partition_point(|member| !drains(member)) {
        0 => members,
        open => &members[..open],
    }
}

fn first_digits(member: &Nid) -> u64 {
    let [a, b, c, d, e, f, g, h, ..] = *member.as_bytes();
    u64::from_be_bytes([a, b, c, d, e, f, g, h])
}

/// Hashes a key. See the [module](self) for the hash.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::routing::hash_key;
/// assert_eq!(hash_key("ann")?, 0x5e0e_41b4_fd1a_64ee);
/// assert_eq!(hash_key(&42)?, hash_key("42")?);
/// # Ok::<(), chinwag_protocol::value::ConversionError>(())
/// ```
///
/// # Errors
/// If the key has no form in JSON.
pub fn hash_key<K: Serialize + ?Sized>(key: &K) -> Result<u64, ConversionError> {
    let mut json = serde_json::to_string(key).map_err(ConversionError::custom)?;
    if !json.starts_with('"') {
        json = serde_json::to_string(&json).map_err(ConversionError::custom)?;
    }
    Ok(fnv(json.as_bytes()))
}

/// Returns a hash of some bytes that is the same on every node, and whose bits are all usable.
pub(crate) fn hash_bytes(bytes: &[u8]) -> u64 {
    mix(fnv(bytes))
}

/// Returns the 64-bit FNV-1a hash.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The finalizer of SplitMix64 (Steele, Lea and Flood 2014), which maps numbers one to one. The numbers that it makes of
/// consecutive multiples of [`STEP`] serve as random draws.
///
/// ```
/// use chinwag_protocol::routing::{STEP, mix};
/// assert_ne!(mix(STEP), mix(STEP.wrapping_mul(2)));
/// ```
pub const fn mix(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// The distance between the numbers that [`mix`] turns into random draws.
pub const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// The values that certain tags of a member must have.
pub type Filters = [(Text, Value)];

/// Returns whether a member has all tags that the filters name, with [matching](is_match) values.
///
/// ```
/// use chinwag_protocol::{routing::is_tagged, prelude::{Value}};
/// let (zone, b) = ("zone".into(), Value::from("b"));
/// let tag = |name: &str| (name == "zone").then_some(&b);
/// assert!(is_tagged(&[(zone, "b".into())], tag));
/// assert!(!is_tagged(&[("disk".into(), "fast".into())], tag));
/// ```
pub fn is_tagged<'a>(filters: &Filters, tag: impl Fn(&str) -> Option<&'a Value>) -> bool {
    filters.iter().all(|(name, value)| tag(name).is_some_and(|held| is_match(held, value)))
}

/// Returns whether the value of a tag is the one that a filter asks for. A number or a boolean also matches the text that spells it,
/// because people cannot tell the two apart in a list of members.
///
/// ```
/// use chinwag_protocol::routing::is_match;
/// assert!(is_match(&"2".into(), &2.into()));
/// assert!(!is_match(&"1.10".into(), &1.1.into()));
/// ```
pub fn is_match(held: &Value, asked: &Value) -> bool {
    match (held, asked) {
        (Value::String(text), other @ (Value::Number(_) | Value::Boolean(_)))
        | (other @ (Value::Number(_) | Value::Boolean(_)), Value::String(text)) => {
            serde_json::to_string(other).is_ok_and(|spelled| spelled == text.as_str())
        }
        _ => held == asked,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::identity::NodeAddr;

    fn members(ports: impl IntoIterator<Item = u16>) -> Vec<Nid> {
        ports.into_iter().map(|port| NodeAddr::new("127.0.0.1", port).key()).collect()
    }

    #[test]
    fn the_hash_is_the_one_that_is_documented() {
        // a reference value of FNV-1a
        assert_eq!(fnv(b"a"), 0xaf63_dc4c_8601_ec8c);
        assert_eq!([hash_key(&42).unwrap(), hash_key("42").unwrap()], [fnv(br#""42""#); 2]);
        assert_eq!(hash_key(&("a", 1)).unwrap(), hash_key(r#"["a",1]"#).unwrap());
        // the first numbers that SplitMix64 draws from the seed 0
        assert_eq!([mix(STEP), mix(STEP.wrapping_mul(2))], [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4]);
        let number = first_digits(&members([8080])[0]);
        assert_eq!(format!("{number:016x}"), members([8080])[0].to_string()[..16]);
    }

    #[test]
    fn a_tag_matches_the_text_that_spells_it_and_no_other() {
        for (text, value, matches) in [
            ("2", Value::from(2), true),
            ("1.5", 1.5.into(), true),
            ("true", true.into(), true),
            ("02", 2.into(), false),
            ("1.10", 1.1.into(), false),
            ("null", Value::Null, false),
        ] {
            assert_eq!([is_match(&text.into(), &value), is_match(&value, &text.into())], [matches; 2], "{text}");
        }
    }

    #[test]
    fn keys_are_spread_evenly() {
        let members = members(1..=10);
        let mut owned = [0_u32; 10];
        for key in 0..20_000_u32 {
            owned[of_key(hash_key(&key).unwrap(), &members).unwrap()] += 1;
        }
        // 2,000 each are expected, with a standard deviation of 42
        assert!(owned.iter().all(|keys| (1_750..=2_250).contains(keys)), "{owned:?}");
    }

    #[test]
    fn messages_are_spread_evenly_and_a_loaded_member_gets_fewer() {
        let mut given = [0_u64; 10];
        for draw in 1..=20_000_u64 {
            // a load that nobody has stated since the first message
            let chosen = of_two(10, |index| u64::from(index == 3), mix(draw.wrapping_mul(STEP))).unwrap();
            given[chosen] += 1;
        }
        assert_eq!(given[3], 0, "{given:?}");
        assert!(
            given.iter().enumerate().all(|(index, given)| index == 3 || (1_900..=2_550).contains(given)),
            "{given:?}"
        );
        // members whose loads are known get equal shares
        let mut given = [0_u64; 10];
        for draw in 1..=20_000_u64 {
            given[of_two(10, |index| given[index], mix(draw.wrapping_mul(STEP))).unwrap()] += 1;
        }
        assert!(given.iter().all(|given| (1_980..=2_020).contains(given)), "{given:?}");
    }

    proptest! {
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn only_the_keys_of_a_member_that_goes_move(
            ports in prop::collection::btree_set(1..=u16::MAX, 2..20),
            gone in any::<prop::sample::Index>(),
            keys in prop::collection::vec(any::<u64>(), 1..50),
        ) {
            let all = members(ports);
            let gone = all[gone.index(all.len())];
            // in another order, which must not matter
            let left: Vec<Nid> = all.iter().rev().copied().filter(|member| *member != gone).collect();
            for key in keys {
                let before = all[of_key(key, &all).unwrap()];
                let after = left[of_key(key, &left).unwrap()];
                prop_assert!(before == gone || before == after);
            }
        }

        #[test]
        fn the_more_loaded_of_two_members_is_never_chosen(loads in prop::collection::vec(0_u64..5, 0..9), draw: u64) {
            let asked = std::cell::RefCell::new(BTreeSet::new());
            let load = |index: usize| { asked.borrow_mut().insert(index); loads[index] };
            match of_two(loads.len(), load, draw) {
                None => prop_assert!(loads.is_empty()),
                Some(chosen) => {
                    let asked = asked.into_inner();
                    prop_assert_eq!(asked.len(), if loads.len() == 1 { 0 } else { 2 });
                    prop_assert!(asked.iter().all(|index| loads[chosen] <= loads[*index]));
                }
            }
        }

        #[test]
        fn a_member_matches_filters_that_its_tags_contain(
            tags in prop::collection::btree_map("[a-c]", 0..3_i32, 0..3),
            filters in prop::collection::btree_map("[a-c]", 0..3_i32, 0..3),
        ) {
            let values: Vec<(Text, Value)> = tags.iter().map(|(name, tag)| (name.into(), Value::from(*tag))).collect();
            let asked: Vec<(Text, Value)> = filters.iter().map(|(name, tag)| (name.into(), Value::from(*tag))).collect();
            let tag = |name: &str| values.iter().find(|(held, _)| held == name).map(|(_, value)| value);
            let expected = filters.iter().all(|(name, value)| tags.get(name) == Some(value));
            prop_assert_eq!(is_tagged(&asked, tag), expected);
        }
    }
}
