//! What agents talk to. Agents connect to servers; servers never connect to agents.
//!
//! [`service`] is the gRPC service. [`agent_caller`] refuses what agents say about other nodes. [`heartbeats`] answers heartbeats.
//! [`node_changes`] finds the sessions that a change concerns, and [`session_events`] sends their agents the assignments.
//! [`network_feed`] has what all agents hear about Services and each other.
//! [`report`] processes the status of pods, [`log_relay`] passes container output to clients, and [`rendezvous`] connects
//! clients with pods. The leader has the sessions, and each server the [`session_streams`] of its own agents; [`agent_requests`] leads
//! from the former to the latter. [`wanted_images`] says which images a node shall have, and [`image_transfers`] moves their archives.

mod agent_caller;
mod agent_keys;
mod agent_requests;
mod assignments;
mod claimed_volumes;
pub mod heartbeats;
mod image_transfers;
mod log_relay;
mod network_feed;
mod network_records;
mod node_changes;
mod pod_tokens;
mod rendezvous;
mod report;
mod service;
mod session_events;
mod session_streams;
mod settings;
mod unused_images;
mod wanted_images;

pub(crate) use agent_caller::{AgentCaller, receive};
pub(crate) use agent_requests::AgentRequests;
pub(crate) use heartbeats::{Heartbeats, Sessions};
pub(crate) use image_transfers::ImageTransfers;
pub(crate) use log_relay::LogRelays;
pub(crate) use node_changes::NodeChanges;
pub(crate) use pod_tokens::{PodKeys, sign_token};
pub(crate) use rendezvous::Rendezvous;
pub(crate) use service::NodeAgentsService;
pub(crate) use session_streams::SessionStreams;
