//! The feeder with a mock of the machine, in simulated time.

use std::sync::Arc;

use bosun_host::{Clock, WallTime};
use parking_lot::Mutex;
use tokio::time::{Instant, advance};

use super::*;

const DIRECTORY: &str = "/data";
const SECOND: Duration = Duration::from_secs(1);

struct BootedAt(Instant);

impl Clock for BootedAt {
    fn wall(&self) -> WallTime {
        WallTime::UNIX_EPOCH
    }

    fn since_boot(&self) -> Duration {
        self.0.elapsed()
    }
}

#[derive(Default)]
struct Mock {
    is_on: bool,
    feeds: u32,
    lease_end: Option<Duration>,
    runs_pod: bool,
    /// The result of a flush. `None` if it hangs.
    flush: Option<bool>,
}

type Rig = Feeder<Arc<Mutex<Mock>>>;

impl Machine for Arc<Mutex<Mock>> {
    fn feed(&mut self, _: &str) -> Result<Duration, String> {
        self.lock().is_on = true;
        self.lock().feeds += 1;
        Ok(60 * SECOND)
    }

    fn turn_off(&mut self) -> Result<(), String> {
        self.lock().is_on = false;
        Ok(())
    }

    fn lease_end(&self) -> Option<Duration> {
        self.lock().lease_end
    }

    fn runs_pod(&self, _: &str) -> bool {
        self.lock().runs_pod
    }

    fn flush(&self, _: &str) -> BoxFuture<'static, bool> {
        match self.lock().flush {
            Some(result) => std::future::ready(result).boxed(),
            None => std::future::pending().boxed(),
        }
    }
}

/// A watchdog that is on, a lease of 8 s, and one use.
fn rig(export: Option<&str>, delay_seconds: Option<u64>) -> Rig {
    let (mut host, _) = bosun_host_testing::host(1, WallTime::UNIX_EPOCH);
    host.clock = Arc::new(BootedAt(Instant::now()));
    let directory = Path::new(DIRECTORY);
    let used = VolumeUse {
        pod_uid: "pod".to_owned(),
        volume: "data".to_owned(),
        export: export.map(str::to_owned),
        watchdog_delay: delay_seconds.map(Duration::from_secs),
    };
    host.disk.create_directory(directory).unwrap();
    volume_uses::write(&*host.disk, directory, &[used].into()).unwrap();
    let mut feeder = Rig::new(host, directory, Arc::default()).unwrap();
    assert_eq!(feeder.configure(Some("mock".into())), Ok(126 * SECOND));
    feeder.machine.lock().feeds = 0;
    grant_lease(&feeder);
    feeder
}

fn grant_lease(feeder: &Rig) {
    feeder.machine.lock().lease_end = Some(feeder.host.clock.since_boot() + 8 * SECOND);
}

/// In how many of the next 100 seconds the device is fed.
async fn seconds_fed(feeder: &mut Rig) -> u32 {
    for _ in 0..100 {
        drop(feeder.tick());
        advance(SECOND).await;
    }
    std::mem::take(&mut feeder.machine.lock().feeds)
}

#[tokio::test(start_paused = true)]
async fn without_a_lease_only_a_release_keeps_the_device_fed() {
    let nfs = Some("/nfs");
    for (case, export, delay, runs_pod, flush, expected) in [
        ("the storage answers", nfs, Some(0), false, Some(true), 100),
        ("the storage hangs", nfs, Some(0), false, None, 14),
        ("the storage fails", nfs, Some(0), false, Some(false), 14),
        ("the pod does not die", nfs, Some(0), true, Some(true), 14),
        ("the pod has a delay", nfs, Some(30), true, None, 44),
        ("the pod waits for its node", nfs, None, true, None, 100),
        ("no agent unmounts", None, Some(0), false, Some(true), 14),
    ] {
        let mut feeder = rig(export, delay);
        feeder.machine.lock().runs_pod = runs_pod;
        feeder.machine.lock().flush = flush;
        assert_eq!(seconds_fed(&mut feeder).await, expected, "{case}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_flush_is_repeated_and_a_new_lease_needs_a_new_flush() {
    let mut feeder = rig(Some("/nfs"), Some(0));
    feeder.machine.lock().flush = Some(false);
    assert_eq!(seconds_fed(&mut feeder).await, 14);
    feeder.machine.lock().flush = Some(true);
    assert_eq!(seconds_fed(&mut feeder).await, 100);
    grant_lease(&feeder);
    feeder.machine.lock().flush = None;
    assert_eq!(seconds_fed(&mut feeder).await, 14);
}

#[tokio::test(start_paused = true)]
async fn the_next_supervisor_does_not_postpone_the_reset() {
    let host = rig(Some("/nfs"), Some(0)).host;
    let mut next = Rig::new(host, Path::new(DIRECTORY), Arc::default()).unwrap();
    assert_eq!(next.configure(Some("mock".into())), Ok(126 * SECOND));
    assert!(next.configure(Some("other".into())).is_err());
    assert_eq!(seconds_fed(&mut next).await, 0);
    grant_lease(&next);
    assert_eq!(seconds_fed(&mut next).await, 14);
}

#[tokio::test(start_paused = true)]
async fn without_the_option_the_device_stays_on_until_the_servers_know() {
    let mut feeder = rig(Some("/nfs"), Some(0));
    assert_eq!(feeder.configure(None), Ok(Duration::ZERO));
    assert_eq!(seconds_fed(&mut feeder).await, 14);
    assert!(feeder.machine.lock().is_on);
    grant_lease(&feeder);
    feeder.tick().unwrap();
    assert!(!feeder.machine.lock().is_on);
    let mut next = Rig::new(feeder.host, Path::new(DIRECTORY), Arc::default()).unwrap();
    grant_lease(&next);
    assert_eq!(seconds_fed(&mut next).await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_exit_turns_the_device_off_only_after_the_release_even_without_the_record() {
    for (flush, stays_on) in [(Some(true), false), (None, true)] {
        let mut feeder = rig(Some("/nfs"), Some(0));
        feeder.machine.lock().flush = flush;
        feeder.tick().unwrap();
        feeder.host.disk.remove(Path::new("/data/volume-uses")).unwrap();
        feeder.finish();
        feeder.tick().unwrap();
        assert_eq!(feeder.machine.lock().is_on, stays_on);
    }
}
