//! What clients ask of the cluster while it fails under them.

mod claims;
mod client;
mod devices;
mod guest;
mod manifests;
mod observer;
mod operator;
mod pipeline;
pub(crate) mod queue;
pub(crate) mod quota;
mod services;
mod settled;

use bosun_host::PeerIdentity;

pub(crate) use client::{REGISTERS, work};
pub(crate) use guest::visit;
pub(crate) use manifests::{WORD, mark_of, value_of};
pub(crate) use observer::observe;
pub(crate) use operator::{Tasks, operate};
pub(crate) use pipeline::pipeline_end;

/// The machine of a person who is let in for a while, and their name.
pub(crate) const GUEST: &str = "guest";

/// The owner of the servers, who may do everything. In production, they are known only on the servers' own machines.
pub(crate) fn owner() -> PeerIdentity {
    PeerIdentity::LocalUser {
        uid: 1_000,
        is_own: true,
    }
}
