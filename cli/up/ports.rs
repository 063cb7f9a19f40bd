//! Shares the machine's ports for outgoing connections among the nodes.
//!
//! macOS and Windows give each connection a port of its own, from one range for all programs. Links between all pairs of 129 nodes would
//! take the whole range. Linux uses a port again for each other peer.

use chinwag_actors::link::KEPT_LINKS;

use crate::system::ending::note;

/// The size of that range by default: 49152 to 65535.
const LAPTOP_PORTS: u16 = 16_384;

/// The part of the range that the nodes may take. The rest is for the browser and other programs.
const SHARE: f64 = 0.9;

/// The ports that a node needs besides its links to members: its listener, and the links to and from this program.
const FIXED_PORTS: f64 = 3.0;

/// A node probes one member a second. If it keeps no link to that member, the port is taken for 20 s, and then stays in TIME_WAIT: for
/// 30 s on macOS, and for at least 120 s on Windows.
const PROBING_PORTS_OF_MACOS: f64 = 50.0;
const PROBING_PORTS: f64 = if cfg!(windows) { 140.0 } else { PROBING_PORTS_OF_MACOS };

/// The fewest links that a node keeps. A guess: with fewer, most rumors would wait for new connections.
const MIN_KEPT_LINKS: usize = 16;

/// Returns how many unused links each node keeps open. `ports` is the size of the range, if the user has stated it.
///
/// A group that fits a laptop with macOS keeps the same links on Linux.
pub(super) fn kept_links(nodes: u16, ports: Option<u16>) -> Result<usize, String> {
    let is_bounded = ports.is_some() || cfg!(any(target_os = "macos", windows));
    let ports = ports.unwrap_or(LAPTOP_PORTS);
    if let Some(links) = fitting_links(nodes, ports, PROBING_PORTS) {
        return Ok(links);
    }
    match fitting_links(nodes, ports, PROBING_PORTS_OF_MACOS) {
        // the ports last for a short run
        Some(links) => {
            note(&format_args!(
                "{nodes} nodes may use up the {ports} ports for outgoing connections after a minute; start fewer, or widen the system's \
                 range and state its size with --outgoing-ports"
            ));
            Ok(links)
        }
        None if !is_bounded => Ok(KEPT_LINKS),
        None => {
            let most =
                (1..nodes).rfind(|nodes| fitting_links(*nodes, ports, PROBING_PORTS_OF_MACOS).is_some()).unwrap_or(0);
            Err(format!(
                "{nodes} nodes need more than the {ports} ports that this machine has for outgoing connections; start at most {most}, \
                 use `chinwag simulate`, or widen the system's range and state its size with --outgoing-ports"
            ))
        }
    }
}

/// Returns the most links that each node can keep within these ports, unless they are too few.
fn fitting_links(nodes: u16, ports: u16, probing_ports: f64) -> Option<usize> {
    let peers = f64::from(nodes.saturating_sub(1).max(1));
    let available = SHARE * f64::from(ports) / f64::from(nodes);
    (MIN_KEPT_LINKS..=KEPT_LINKS).rfind(|links| {
        let linked = peers.min(*links as f64);
        FIXED_PORTS + linked + probing_ports * (1.0 - linked / peers) <= available
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_groups_with_links_between_all_members_fit_windows() {
        assert_eq!([120, 121].map(|nodes| fitting_links(nodes, LAPTOP_PORTS, 140.0)), [Some(KEPT_LINKS), None]);
    }

    #[test]
    fn larger_groups_keep_fewer_links() {
        let kept = [1, 100, 120, 140, 200].map(|nodes| kept_links(nodes, None).unwrap());
        assert_eq!(kept, [KEPT_LINKS, KEPT_LINKS, KEPT_LINKS, 81, 27]);
    }

    #[test]
    fn a_group_that_cannot_fit_is_refused_with_the_largest_size() {
        let why = kept_links(226, Some(LAPTOP_PORTS)).unwrap_err();
        assert!(why.contains("16384 ports") && why.contains("at most 225"), "{why}");
        assert!(kept_links(225, Some(LAPTOP_PORTS)).is_ok());
        assert!(kept_links(500, Some(50_000)).is_ok());
        assert_eq!(kept_links(1_000, None).is_err(), cfg!(any(target_os = "macos", windows)));
    }
}
