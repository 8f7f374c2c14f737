//! The commands of `bosun` that need only a client, and what all commands share: contexts, manifests, output and failures.
//!
//! This crate knows neither the server nor the agent, so cargo compiles it beside them, and not again when they change.
//! `bosun-daemons` has the commands that contain them, and `bosun-cli` has the list of all commands.

mod any_kind;
pub mod command_context;
pub mod contexts;
pub mod duration;
pub mod environment;
pub mod failure;
pub mod host_names;
pub mod login_servers;
pub mod manifest;
mod minimum_version;
pub mod options;
pub mod output;
mod person_roles;
mod pod_stream;
pub mod progress;
pub mod raw_terminal;
pub mod signals;
mod spelling;
mod target;
mod three_way_merge;
pub mod verbs;
pub mod version;
