//! Containers that run from an image. The agent has unpacked it, and [`bosun_launcher`] starts their processes. From then on, the
//! process runtime treats them like host processes.

mod binds;
mod plan;
mod sandbox;
mod start;

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bosun_host::Host;
use bosun_launcher::{Launcher, Plan};
use rustix::thread::UnshareFlags;

use self::sandbox::{Sandbox, Sandboxes};
pub(super) use self::start::{start_command, start_container};
use super::{Recovered, Shared};
use crate::backend::ImageSupport;
use crate::container::ContainerId;
use crate::linux::namespaces::{enter_new, on_own_thread};
use crate::linux::tree_removal::remove_tree;
use crate::prepare::{Preparation, PrepareError, Prepared};

/// What the runtime keeps for these containers.
pub(super) struct Images {
    launcher: Result<Arc<Launcher>, String>,
    /// Has a scratch directory for each running container, with its writable layer.
    directory: PathBuf,
    pub(super) sandboxes: Sandboxes,
    /// Set by the first trial that succeeds.
    support: OnceLock<ImageSupport>,
}

/// What a running container has, besides what a host process has.
pub(super) struct ImageContainer {
    /// How commands are started in it.
    plan: Plan,
    /// A pidfd of its first process.
    first: OwnedFd,
    _sandbox: Arc<Sandbox>,
    /// Keeps its image from being removed.
    _image: OwnedFd,
}

impl Images {
    /// Removes the writable layers of the previous run. `program` is opened now, since an upgrade may replace its file.
    pub(super) fn new(host: &Host, data_directory: &Path, program: PathBuf) -> Self {
        let directory = data_directory.join("containers");
        remove_layers(&directory);
        let launcher = on_own_thread(host, move || {
            enter_new(UnshareFlags::NEWNS)?;
            Launcher::open(&program).map_err(|error| format!("cannot mount this program read-only: {error}"))
        });
        Self {
            launcher: launcher.map(Arc::new),
            directory,
            sandboxes: Sandboxes::new(host, data_directory),
            support: OnceLock::new(),
        }
    }

    /// Removes the writable layer of an ended container on a worker, since it can be large.
    pub(super) fn remove_scratch(&self, host: &Host, id: &ContainerId) {
        let scratch = self.scratch(id);
        if let Err(error) = host
            .workers
            .spawn("bosun-remove", Box::pin(async move { remove_layers(&scratch) }))
        {
            tracing::warn!(%error, "cannot start a thread that removes the writable layer of an ended container");
        }
    }

    /// The directory with everything that a container writes outside its volumes.
    pub(super) fn scratch(&self, id: &ContainerId) -> PathBuf {
        self.directory
            .join(format!("{}.{}.{}", id.pod_uid, id.container, id.run))
    }
}

/// Finds out by trying, until a trial has succeeded.
pub(super) async fn support(shared: &Arc<Shared>) -> ImageSupport {
    let known = shared
        .recovered
        .get()
        .and_then(|recovered| recovered.images.support.get());
    if let Some(support) = known {
        return support.clone();
    }
    let tried = on_launcher_thread(shared, |shared, recovered| {
        let support = ImageSupport {
            obstacle: None,
            missing_isolation: start::trial(shared, recovered)?,
        };
        Ok(recovered.images.support.get_or_init(|| support).clone())
    });
    tried.await.unwrap_or_else(ImageSupport::none)
}

/// Creates the sandbox of a pod, unless it exists.
pub(super) async fn prepare(
    shared: &Arc<Shared>,
    preparation: Preparation,
) -> Result<Prepared, PrepareError> {
    let pod_uid = preparation.id.pod_uid;
    shared.runs.begin_preparing(&pod_uid);
    let created = on_launcher_thread(shared, move |shared, recovered| {
        let created = recovered.images.sandboxes.create(&pod_uid, &preparation.sandbox);
        if shared.runs.end_preparing(&pod_uid) {
            shared.remove(&pod_uid);
        }
        created
    });
    let sandbox = created.await.map_err(PrepareError::Other)?;
    Ok(Prepared {
        address: sandbox.address(),
        ignored_sysctls: sandbox.ignored_sysctls.clone(),
        ..Prepared::default()
    })
}

fn remove_layers(path: &Path) {
    if let Err(error) = remove_tree(path) {
        tracing::warn!(path = %path.display(), %error, "cannot remove the writable layer of an ended container");
    }
}

/// Runs `work` to its end, even if the caller stops waiting.
async fn on_launcher_thread<T: Send + 'static>(
    shared: &Arc<Shared>,
    work: impl FnOnce(&Shared, &Recovered) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    let (waiting, working) = (Arc::clone(shared), Arc::clone(shared));
    let work = move || Some(work(&working, working.recovered.get()?));
    let task = bosun_host::spawn(async move { waiting.recovered.get()?.launchers.run(work).await? });
    task.await
        .ok()
        .flatten()
        .ok_or("the supervisor of the containers is ending")?
}
