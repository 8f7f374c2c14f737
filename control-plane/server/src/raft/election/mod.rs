//! Who leads: elections, votes, the leader's heartbeats to its followers, and its contact with the majority.

pub(super) mod candidacy;
pub(super) mod heartbeats;
pub(super) mod leader_contact;
pub(super) mod leadership;
pub(super) mod probes;
pub(super) mod timing;
pub(super) mod voting;
