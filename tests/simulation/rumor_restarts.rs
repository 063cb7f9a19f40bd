//! Rumors across restarts, stops and cut links.
