//! Runs tasks on all cores, and shows their progress.

use crate::output::waiting::progress;

/// Runs `count` tasks, and returns their results in order. It ends early once `enough` holds of a result.
pub(super) fn each<T: Send>(
    count: u64,
    what: &'static str,
    work: impl Fn(u64) -> T + Sync,
    enough: impl Fn(&T) -> bool + Sync,
) -> Vec<T> {
    let bar = progress(count, what);
    let counted = |number| {
        let result = work(number);
        bar.inc(1);
        result
    };
    let done = chinwag_simulation::parallel::each(0..count, counted, enough);
    bar.finish_and_clear();
    done
}
