//! Who leads: elections, votes, the leader's heartbeats to its followers, and its contact with the majority.

pub(crate) mod candidacy;
pub(crate) mod heartbeats;
pub(crate) mod leader_contact;
pub(crate) mod leadership;
pub(crate) mod probes;
pub(crate) mod timing;
pub(crate) mod voting;
