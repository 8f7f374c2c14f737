//! How recent the state must be for a read, and the waiting for it.

use std::time::Duration;

use bosun_core::refusal::Refusal;
use bosun_core::state::Snapshot;

use super::Replica;
use crate::refusals::refusal_of_read;
use crate::shared_value::SharedValue;

/// How long a read waits for a version that this server does not have yet. Source: the wait of Kubernetes' watch cache.
const VERSION_WAIT_MAX: Duration = Duration::from_secs(3);

/// How recent a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// Includes everything that was acknowledged before the request, by any server.
    MostRecent,
    /// Whatever this server has applied.
    Any,
    /// This version, or a later one.
    NotOlderThan(u64),
    /// This version and no other.
    Exactly(u64),
}

impl Freshness {
    /// From the resourceVersion of a get or list. Source: its meaning in Kubernetes.
    pub(crate) fn parse(resource_version: &str) -> Result<Self, Refusal> {
        match resource_version {
            "" => Ok(Self::MostRecent),
            "0" => Ok(Self::Any),
            text => text.parse().map(Self::NotOlderThan).map_err(|_| {
                Refusal::BadRequest(format!(
                    "resourceVersion \"{text}\" is not a number: use one that a get, list or watch gave"
                ))
            }),
        }
    }

    /// Waits for a state that is as recent as this.
    pub(crate) async fn snapshot(self, replica: &Replica) -> Result<SharedValue<Snapshot>, Refusal> {
        match self {
            Self::Any => Ok(replica.snapshot()),
            Self::MostRecent => replica.current().await.map_err(refusal_of_read),
            Self::Exactly(version) => {
                let snapshot = Box::pin(Self::NotOlderThan(version).snapshot(replica)).await?;
                // The server keeps the changes since earlier states, but not the states.
                (snapshot.version() == version)
                    .then_some(snapshot)
                    .ok_or_else(|| {
                        Refusal::Expired(format!(
                            "the state at version {version} is no longer available: list again"
                        ))
                    })
            }
            Self::NotOlderThan(version) => {
                let mut snapshots = replica.subscribe();
                let reached = snapshots.wait_for(|snapshot| snapshot.version() >= version);
                match tokio::time::timeout(VERSION_WAIT_MAX, reached).await {
                    Ok(Ok(snapshot)) => Ok(snapshot.clone()),
                    Ok(Err(_)) => Err(Refusal::Unavailable("this server is shutting down".into())),
                    Err(_) => Err(Refusal::TooNew {
                        asked: version,
                        known: replica.snapshot().version(),
                    }),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bosun_host::WallTime;
    use bosun_host_testing::host;

    use super::*;
    use bosun_raft::{RaftSettings, ServerAddress};

    #[tokio::test(start_paused = true)]
    async fn a_version_that_nobody_gave_is_waited_for_and_then_told_in_kubernetes_terms() {
        let (host, _) = host(1, WallTime::UNIX_EPOCH);
        let settings = RaftSettings::single(1, ServerAddress::default(), Path::new("/data"));
        let replica = Replica::start(settings, &host).await.unwrap();
        let begun = tokio::time::Instant::now();
        let refusal = Freshness::NotOlderThan(7).snapshot(&replica).await.unwrap_err();
        assert_eq!(begun.elapsed().as_secs(), VERSION_WAIT_MAX.as_secs());
        assert_eq!(refusal, Refusal::TooNew { asked: 7, known: 0 });
        let status = refusal.to_status();
        assert_eq!((status.reason.as_str(), status.code), ("Timeout", 504));
        assert_eq!(
            status.details.unwrap().causes[0].reason,
            "ResourceVersionTooLarge"
        );
        for fresh in [Freshness::Any, Freshness::MostRecent, Freshness::NotOlderThan(0)] {
            assert_eq!(fresh.snapshot(&replica).await.unwrap().version(), 0);
        }
    }
}
