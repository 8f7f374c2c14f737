//! The images of containers on a node without an engine. The agent pulls them and not the supervisor, which outlives upgrades and
//! changes of options, and has to keep its time for the lease.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use bosun_images::{Image, ImageConfig, ImageError, Progress, PullProgress, Request, Store};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::container::{ContainerId, ContainerSpec, ImageRoot};
use crate::interface::Cleanup;
use crate::linux::signal_names::signal_number;
use crate::prepare::{Preparation, PrepareError};

/// Without disk pressure, an image is kept this long after its last use. A monthly CronJob still finds its image.
const UNUSED_MAX: Duration = Duration::from_hours(40 * 24);
/// A pull looks for such images at most this often.
const COLLECTION_INTERVAL: Duration = Duration::from_hours(1);

/// The store, and which image each container has got.
pub(super) struct PodImages {
    pub(super) store: Store,
    /// By the uid of the pod.
    by_pod: Mutex<BTreeMap<Arc<str>, Containers>>,
    collected_at: Mutex<Option<Instant>>,
}

/// The containers of a pod, by name.
type Containers = BTreeMap<Arc<str>, State>;

enum State {
    Pulling(Progress),
    /// The image is held until the pod has ended, since a container may wait long for its start.
    Present {
        image: Box<Image>,
        _held: OwnedFd,
    },
}

impl PodImages {
    pub(super) fn new(store: Store) -> Self {
        Self {
            store,
            by_pod: Mutex::default(),
            collected_at: Mutex::default(),
        }
    }

    /// Finds or pulls the image of a container.
    pub(super) async fn get(&self, preparation: &Preparation) -> Result<Image, PrepareError> {
        let (pod_uid, name) = (&preparation.id.pod_uid, &preparation.id.container);
        let progress = Progress::default();
        let pulling = State::Pulling(progress.clone());
        let _of_previous_run = self
            .by_pod
            .lock()
            .entry(Arc::clone(pod_uid))
            .or_default()
            .insert(Arc::clone(name), pulling);
        let request = Request {
            name: preparation.image.clone(),
            namespace: preparation.sandbox.namespace.clone(),
            policy: preparation.pull,
            credentials: preparation.credentials.clone(),
        };
        let image = self
            .store
            .get(request, &progress)
            .await
            .map_err(|error| match error {
                ImageError::NotPresent => PrepareError::NoImage,
                ImageError::Pull {
                    problem,
                    is_on_node,
                    is_absent: true,
                } => PrepareError::absent(problem, is_on_node),
                ImageError::Pull {
                    problem, is_on_node, ..
                } => PrepareError::failed_pull(problem, is_on_node),
            })?;
        let held = root_of(&image).hold();
        let held = held
            .map_err(|error| PrepareError::Other(format!("cannot lock {}: {error}", image.lock.display())))?;
        if let Some(containers) = self.by_pod.lock().get_mut(pod_uid) {
            containers.insert(
                Arc::clone(name),
                State::Present {
                    image: Box::new(image.clone()),
                    _held: held,
                },
            );
        }
        let mut collected_at = self.collected_at.lock();
        if image.pulled_in.is_some() && collected_at.is_none_or(|at| at.elapsed() > COLLECTION_INTERVAL) {
            *collected_at = Some(Instant::now());
            self.collect(UNUSED_MAX);
        }
        Ok(image)
    }

    pub(super) fn progress(&self, id: &ContainerId) -> Option<PullProgress> {
        match self.by_pod.lock().get(&id.pod_uid)?.get(&id.container)? {
            State::Pulling(progress) => progress.get(),
            State::Present { .. } => None,
        }
    }

    /// Adds the files and the defaults of the image that the container has got, if it has.
    pub(super) fn complete(&self, spec: &mut ContainerSpec) {
        let by_pod = self.by_pod.lock();
        let state = by_pod
            .get(&spec.id.pod_uid)
            .and_then(|containers| containers.get(&spec.id.container));
        if let Some(State::Present { image, .. }) = state.filter(|_| !spec.image.is_empty()) {
            spec.root = Some(Box::new(root_of(image)));
            add_defaults(spec, &image.config);
        }
    }

    pub(super) fn clean_up(&self, what: &Cleanup) {
        match what {
            Cleanup::AllButOutput(pod_uid) | Cleanup::Pod(pod_uid) => {
                drop(self.by_pod.lock().remove(pod_uid));
            }
            Cleanup::AllPodsExcept(kept) => self.by_pod.lock().retain(|pod_uid, _| kept.contains(pod_uid)),
            Cleanup::UnusedImages => self.collect(Duration::ZERO),
        }
    }

    fn collect(&self, unused_for: Duration) {
        let store = self.store.clone();
        bosun_host::spawn(async move { store.collect(unused_for).await });
    }
}

fn root_of(image: &Image) -> ImageRoot {
    ImageRoot {
        layers_directory: image.layers_directory.clone(),
        layers: image.layers.clone(),
        lock: image.lock.clone(),
        user: image.config.user.clone(),
        volumes: image.config.volumes.clone(),
    }
}

/// The entrypoint of an image; empty if it has none.
pub(super) fn entrypoint(config: &ImageConfig) -> &[String] {
    // Dockerfiles remove the entrypoint of their base by this value.
    if config.entrypoint == [""] {
        &[]
    } else {
        &config.entrypoint
    }
}

fn add_defaults(spec: &mut ContainerSpec, config: &ImageConfig) {
    if spec.image_entrypoint {
        let arguments = config.cmd.iter().filter(|_| spec.command.is_empty());
        let of_image: Vec<_> = entrypoint(config)
            .iter()
            .chain(arguments)
            .map(Into::into)
            .collect();
        spec.command.splice(..0, of_image);
    }
    let variables = config.env.iter().filter_map(|variable| variable.split_once('='));
    spec.environment.splice(
        ..0,
        variables.map(|(name, value)| (name.to_owned(), value.into())),
    );
    if !config.working_dir.is_empty() {
        spec.working_directory
            .get_or_insert_with(|| config.working_dir.clone());
    }
    spec.stop_signal = spec.stop_signal.or_else(|| signal_number(&config.stop_signal));
}
