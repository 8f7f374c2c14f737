//! A leader on a machine that was suspended.

use bosun_host::{Clock, WallTime};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::*;

/// The system's clocks on a machine that was suspended for this duration.
#[derive(Default)]
struct SleepyClock(Mutex<Duration>);

impl Clock for SleepyClock {
    fn wall(&self) -> WallTime {
        Host::system().clock.wall()
    }

    fn boot_instant(&self) -> Instant {
        self.instant() + *self.0.lock()
    }
}

#[tokio::test]
async fn a_leader_that_wakes_up_does_not_trust_the_majority_it_had() {
    let clock = Arc::new(SleepyClock::default());
    let host = Host {
        clock: clock.clone(),
        ..Host::system()
    };
    let cluster = Cluster::start_on(host, |settings| settings).await;
    let leader = &cluster.running[&cluster.leader().await].node;
    let certain = async || {
        let looking = async {
            loop {
                match leader.certain_contact() {
                    Some(contact) => break contact,
                    None => sleep(Duration::from_millis(1)).await,
                }
            }
        };
        timeout(TEST_TIMEOUT, looking).await.unwrap()
    };
    let before = certain().await;
    *clock.0.lock() = Duration::from_secs(5);
    assert_eq!(leader.certain_contact(), None);
    let after = certain().await;
    assert!(
        after.since >= before.since + Duration::from_secs(5),
        "{before:?} {after:?}"
    );
}
