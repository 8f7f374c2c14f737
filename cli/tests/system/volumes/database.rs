//! The manual's PostgreSQL. Each transaction of pgbench adds one amount to four tables, so a torn copy has wrong sums.

use super::cluster::Cluster;
use super::repositories;

pub(super) const CLAIM: &str = "data-postgres-0";

/// Starts the database with the tables of pgbench, and a repository for its backups.
pub(super) fn start(cluster: &Cluster) {
    cluster.apply("{apiVersion: v1, kind: Secret, metadata: {name: postgres}, stringData: {password: test}}");
    cluster.apply_example("database.yaml");
    repositories::start_s3(cluster);
    cluster.bosun("rollout status statefulset/postgres --timeout 3m");
    cluster.bosun("exec postgres-0 -- pgbench --initialize --quiet");
}

/// The arguments of `bosun` that run a query.
pub(super) fn psql(query: &str) -> String {
    format!("exec postgres-0 -- psql -Atc \"{query}\"")
}

/// Waits until the database answers, and checks its sums. Returns how many transactions it has.
#[track_caller]
pub(super) fn checked_transactions(cluster: &Cluster) -> u32 {
    const QUERY: &str = "SELECT count(*), coalesce(sum(delta), 0) = ALL (SELECT sum(abalance) FROM pgbench_accounts UNION SELECT \
                         sum(tbalance) FROM pgbench_tellers UNION SELECT sum(bbalance) FROM pgbench_branches) FROM pgbench_history";
    let answer = bosun_machines::patiently(|| cluster.laptop.try_run(&format!("bosun {}", psql(QUERY))));
    let (count, do_sums_agree) = answer.split_once('|').unwrap();
    assert_eq!(do_sums_agree, "t", "the sums differ");
    count.parse().unwrap()
}
