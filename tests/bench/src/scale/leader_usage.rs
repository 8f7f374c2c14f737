//! What the leader takes of the machine.

use std::time::{Duration, Instant};

use anyhow::ensure;

use crate::process::{processor_time, resident_bytes};
use crate::servers::Servers;

/// The work of the leader from one moment on.
pub(super) struct LeaderUsage {
    leader: usize,
    begun: Instant,
    /// Its processor time before.
    before: Duration,
}

impl LeaderUsage {
    /// Begins now.
    pub(super) async fn start(servers: &Servers) -> anyhow::Result<Self> {
        let leader = servers.leader().await?;
        Ok(Self {
            leader,
            begun: Instant::now(),
            before: processor_time(servers.process(leader)?)?,
        })
    }

    /// How long processors have worked for the leader since.
    ///
    /// # Errors
    /// When another server leads by now.
    pub(super) async fn worked(&self, servers: &Servers) -> anyhow::Result<Duration> {
        let now = processor_time(servers.process(self.leader)?)?;
        ensure!(servers.leader().await? == self.leader, "the leader has changed");
        Ok(now.saturating_sub(self.before))
    }

    /// How many processors the leader has kept busy since, on average.
    ///
    /// # Errors
    /// As for [`LeaderUsage::worked`].
    pub(super) async fn cores(&self, servers: &Servers) -> anyhow::Result<f64> {
        let elapsed = self.begun.elapsed();
        Ok(self.worked(servers).await?.as_secs_f64() / elapsed.as_secs_f64())
    }

    /// Its resident memory, in bytes.
    pub(super) fn resident_bytes(&self, servers: &Servers) -> anyhow::Result<u64> {
        resident_bytes(servers.process(self.leader)?)
    }
}
