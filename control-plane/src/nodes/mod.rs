//! What agents talk to. Agents connect to servers; servers never connect to agents.
//!
//! [`service`] is the gRPC service. [`agent_caller`] refuses what agents say about other nodes. [`heartbeats`] answers heartbeats.
//! [`node_changes`] finds the sessions that a change concerns, and [`session_events`] sends their agents the assignments.
//! [`report`] processes the status of pods, [`log_relay`] passes container output to clients, and [`rendezvous`] connects
//! clients with pods. The leader has the [`sessions`], and each server the [`lasting_streams`] of its own agents; [`agent_requests`] leads
//! from the former to the latter. [`rejoining`] says how fast agents come back after the loss of their server, and [`spreading`]
//! keeps their number small. Meanwhile they have the [`right_of_way`].

mod agent_caller;
mod agent_keys;
mod agent_requests;
mod agent_timeouts;
mod assignments;
mod claimed_volumes;
mod heartbeat_relay;
mod heartbeats;
mod lasting_streams;
mod log_relay;
mod node_changes;
mod pod_tokens;
mod rejoining;
mod rendezvous;
mod report;
mod request_queue;
mod right_of_way;
mod service;
mod session_events;
mod sessions;
mod settings;
mod spreading;

pub(crate) use agent_caller::{AgentCaller, receive};
pub(crate) use agent_requests::AgentRequests;
pub(crate) use agent_timeouts::AgentTimeouts;
pub(crate) use heartbeats::Heartbeats;
pub(crate) use lasting_streams::LastingStreams;
pub(crate) use log_relay::LogRelays;
pub(crate) use node_changes::NodeChanges;
pub(crate) use pod_tokens::PodKeys;
pub(crate) use rejoining::{JoinQueue, agent_patience, comeback_time};
pub(crate) use rendezvous::Rendezvous;
pub(crate) use right_of_way::{OVERDUE_MIN, RightOfWay, WorkControl};
pub(crate) use service::NodeAgentsService;
pub(crate) use sessions::Sessions;
#[cfg(test)]
pub(crate) use spreading::MOVES_PER_ROUND;
