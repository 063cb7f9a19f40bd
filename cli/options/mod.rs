//! The options that people type or write into files, their parsers, and the messages about mistakes in them.

pub(crate) mod access;
pub(crate) mod addresses;
pub(crate) mod args;
mod config_file;
pub(crate) mod derived;
pub(crate) mod digits;
pub(crate) mod files;
pub(crate) mod interfaces;
pub(crate) mod limits;
mod misspelt;
pub(crate) mod mistakes;
pub(crate) mod secret;
pub(crate) mod settings;
pub(crate) mod tls;
pub(crate) mod tuning;
pub(crate) mod typed;
pub(crate) mod values;
mod variables;
