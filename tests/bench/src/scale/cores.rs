//! Divides the machine's cores between servers and agents. In a real cluster, neither can take CPU time from the other.

use anyhow::{Context, ensure};
use rustix::thread::{CpuSet, sched_getaffinity};

/// Two lists of cores, as taskset(1) takes them.
pub(super) struct Cores {
    pub(super) servers: String,
    pub(super) agents: String,
}

impl Cores {
    /// Divides the cores that this process may use. Fails if there is only one.
    pub(super) fn of_this_process() -> anyhow::Result<Self> {
        let allowed = sched_getaffinity(None).context("cannot read the CPU affinity")?;
        Self::divide((0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)))
    }

    fn divide(cores: impl IntoIterator<Item = usize>) -> anyhow::Result<Self> {
        let cores: Vec<String> = cores.into_iter().map(|core| core.to_string()).collect();
        ensure!(
            cores.len() >= 2,
            "cannot give servers and agents cores of their own: run this on two cores or more"
        );
        let (servers, agents) = cores.split_at(cores.len().div_ceil(2));
        Ok(Self {
            servers: servers.join(","),
            agents: agents.join(","),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_get_the_larger_half_and_share_no_core_with_agents() {
        let cores = Cores::divide([2, 3, 7]).unwrap();
        assert_eq!([cores.servers, cores.agents], ["2,3", "7"]);
        assert!(Cores::divide([0, 1]).is_ok());
        assert!(Cores::divide([0]).is_err());
    }
}
