//! When a node is ready, and what it hands over when it goes.
