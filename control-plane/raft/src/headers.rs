//! The headers of raft's own calls, by name. gRPC calls them metadata.

/// On raft's requests from another server: the id of its cluster.
pub(crate) const CLUSTER_ID: &str = "bosun-cluster";

/// On the answer to a pre-vote: how many milliseconds an fsync takes on the server that answers.
pub(crate) const SYNC_MS: &str = "bosun-sync-ms";
