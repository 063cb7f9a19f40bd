//! Runs simulations on all cores.

use std::thread;

use chinwag_protocol::sync::Mutex;

/// The stack of a thread that simulates, in bytes: that of a main thread on Linux.
const STACK: usize = 8 << 20;

/// Works on the items on all cores, and returns the results in order. No further item begins once `is_enough` holds of a result.
pub fn each<I: Iterator<Item: Send> + Send, T: Send>(
    items: I,
    work: impl Fn(I::Item) -> T + Sync,
    is_enough: impl Fn(&T) -> bool + Sync,
) -> Vec<T> {
    let cores = thread::available_parallelism().map_or(1, usize::from).min(items.size_hint().1.unwrap_or(usize::MAX));
    let left = Mutex::new(Some(items.enumerate()));
    let done = Mutex::new(Vec::new());
    let left = || left.lock();
    let next = || left().as_mut()?.next();
    let worker = || {
        while let Some((number, item)) = next() {
            let result = work(item);
            if is_enough(&result) {
                left().take();
            }
            done.lock().push((number, result));
        }
    };
    thread::scope(|scope| {
        for _ in 1..cores {
            // without a further thread, the others do its work
            let _ = thread::Builder::new().stack_size(STACK).spawn_scoped(scope, worker);
        }
        // only this thread's heap grows in large steps, so a single run is on this thread
        worker();
    });
    let mut done = done.into_inner();
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}
