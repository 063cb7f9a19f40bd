//! A node that has stopped leaves its ports free.

#![cfg(target_os = "linux")]
#![allow(unsafe_code, reason = "copies a socket that the node owns, as a fork does")]

use std::{
    fs,
    os::fd::{BorrowedFd, RawFd},
};

use chinwag::Node;
use socket2::{SockRef, Socket};

use crate::support::*;

/// Copies the socket that listens on a port. A child process holds such a copy until it has started its program.
fn copy_listener(port: u16) -> Socket {
    let copy = |descriptor: RawFd| {
        // SAFETY: A descriptor that another thread has closed only makes these calls fail, and none of them changes it.
        let descriptor = unsafe { BorrowedFd::borrow_raw(descriptor) };
        let socket = SockRef::from(&descriptor);
        let is_meant = socket.is_listener().ok()? && socket.local_addr().ok()?.as_socket()?.port() == port;
        is_meant.then(|| socket.try_clone().unwrap())
    };
    let files = fs::read_dir("/proc/self/fd").unwrap();
    let mut descriptors = files.filter_map(|file| file.ok()?.file_name().to_str()?.parse().ok());
    descriptors.find_map(copy).expect("a listener")
}

#[tokio::test]
async fn a_node_restarts_on_its_ports_while_a_starting_child_still_holds_the_former_sockets() {
    let port = free().port();
    let health_port = free().port();
    let start = || Node::builder().port(port).health_port(health_port).start();
    let node = start().await.unwrap();
    let _copies = [port, health_port].map(copy_listener);
    node.stop().await;
    start().await.unwrap().stop().await;
}
