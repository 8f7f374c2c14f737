//! Shows from outside whether a container runs: its processes append to a file as fast as they can.
#![expect(clippy::disallowed_methods, reason = "reads real files of the machine")]

use std::path::PathBuf;
use std::time::Duration;

use bosun_runtime::{ContainerSpec, HostPathKind, Mount, MountSource, Propagation};
use tokio::time::{sleep, timeout};

use super::{Rig, WAIT_TIMEOUT};

/// A file that grows while a process runs.
pub struct Ticks(PathBuf);

impl Ticks {
    pub fn new(rig: &Rig, name: &str) -> Self {
        let directory = rig.supervisor.path().join("ticks");
        std::fs::create_dir_all(&directory).unwrap();
        Self(directory.join(name))
    }

    /// A script that appends to the file until it is killed.
    pub fn script(&self) -> String {
        format!("trap : HUP; exec >>{}; while :; do echo; done", self.0.display())
    }

    /// A fenced container that ticks in a session of its own, and starts processes all the time. It exits with 7 after SIGTERM.
    pub fn container(&self, rig: &Rig, pod: &str) -> ContainerSpec {
        let ticking = self.script();
        let script = format!("trap 'exit 7' TERM; (setsid sh -c '{ticking}' &); while :; do /bin/true; done");
        let path = self.0.parent().unwrap().display().to_string();
        let mount = Mount {
            path: path.clone(),
            source: MountSource::Host {
                path,
                kind: HostPathKind::Directory,
            },
            sub_path: String::new(),
            read_only: false,
            propagation: Propagation::Private,
        };
        ContainerSpec {
            fenced: true,
            mounts: vec![mount],
            ..rig.shell(pod, &script)
        }
    }

    pub fn count(&self) -> u64 {
        std::fs::metadata(&self.0).map_or(0, |metadata| metadata.len())
    }

    /// Asserts that the process has not run since it had this count. A write that had begun may have ended since.
    #[track_caller]
    pub fn assert_stopped_at(&self, count: u64) {
        let now = self.count();
        assert!(now <= count + 1, "{count} ticks have become {now}");
    }

    /// Waits for the next tick.
    pub async fn go_on(&self) {
        let before = self.count();
        until("the container runs", || self.count() > before).await;
    }

    /// Waits until no process is left that has the script in its arguments.
    pub async fn end(&self) {
        let script = self.script();
        let has_script = |process: std::fs::DirEntry| {
            let arguments = std::fs::read(process.path().join("cmdline")).unwrap_or_default();
            String::from_utf8_lossy(&arguments).contains(&script)
        };
        let are_gone = || !std::fs::read_dir("/proc").unwrap().flatten().any(has_script);
        until("the container is killed", are_gone).await;
    }
}

/// Gives up before a request to an engine times out, so that no such timeout helps.
pub(super) async fn until(what: &str, is_true: impl Fn() -> bool) {
    let waiting = async {
        while !is_true() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(WAIT_TIMEOUT / 4, waiting).await.expect(what);
}
