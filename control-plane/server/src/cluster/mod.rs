//! The membership of the cluster: the identity of this server, how it joins or forms a cluster, and how the leader adds
//! and removes servers.
//!
//! [`formation`] and [`membership_rules`] decide, and are pure. [`startup`], [`start_raft`], [`membership_changes`] and
//! [`membership_loop`] carry out what was decided. Raft agrees on every change ([`bosun_raft`]). Servers know each other by
//! their common keyring ([`keys`]), whose data keys change while they run ([`data_keys`], [`key_rotation`]).
//!
//! When too few servers answer, [`outage_watch`] finds out which ones. After a loss, [`recovery`] forms a cluster with what one server
//! has, and [`restore`] one with a backup. [`replaced_cluster`] keeps the servers of the lost one away. [`left_cluster`] ends a server that
//! went on alone beside a cluster that works.
//!
//! A server that has lost a part of its log joins again ([`rejoin`]), through the servers in [`peers`]. [`state_comparison`] finds servers
//! whose state differs, [`quarantine`] keeps them from serving, and [`stopped_servers`] lets the leader know of both kinds.
//!
//! [`service`] answers the calls of clients and other servers about all this, and [`backups`] encodes the state for `bosun backup` and
//! [`daily_backups`].

pub(crate) mod backups;
pub(crate) mod daily_backups;
pub(crate) mod data_keys;
mod formation;
pub(crate) mod identity;
pub(crate) mod key_rotation;
pub(crate) mod keys;
mod left_cluster;
pub(crate) mod machine_setup;
pub(crate) mod membership_changes;
pub(crate) mod membership_loop;
mod membership_rules;
mod outage_watch;
mod peers;
mod quarantine;
pub(crate) mod recovery;
mod recovery_rules;
mod rejoin;
mod replaced_cluster;
pub(crate) mod restore;
pub(crate) mod server_client;
pub(crate) mod service;
mod silent_servers;
pub(crate) mod start_raft;
pub(crate) mod startup;
mod state_comparison;
mod stopped_servers;
#[cfg(test)]
mod test_members;
mod text_file;
