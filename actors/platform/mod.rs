//! What a node is given by the program that runs it: a transport, storage, and a way to start processes.

pub mod durable;
pub mod launcher;
pub mod transport;
