//! The tutorial's `src/tests.rs` in step 5.

use std::time::Duration;

use chinwag_simulation::{Net, Simulation};

use super::board::{self, Board, CountNotes, PinNote};

fn cluster(simulation: Simulation) -> Simulation {
    simulation.nodes(3).build_nodes(|_, _| board::node())
}

async fn count_notes(net: &Net) -> Vec<usize> {
    let boards = net.node(0).group("town").addr::<Board>("board");
    let counts = boards.all().send(CountNotes).await.unwrap();
    counts.values.into_values().collect()
}

#[test]
fn a_note_survives_a_restart() {
    Simulation::test(0..10, cluster, async |net| {
        let boards = net.node(0).group("town").addr::<Board>("board");
        boards.gossip(PinNote("hello".to_owned())).await.unwrap();
        net.advance(Duration::from_secs(5)).await;
        assert_eq!(count_notes(&net).await, [1, 1, 1]);

        net.crash(1);
        net.restart(1);
        net.advance(Duration::from_secs(10)).await;
        let counts = count_notes(&net).await;
        assert!(counts == [1, 1, 1], "the boards have {counts:?} notes");
    });
}
