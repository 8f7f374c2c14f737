//! The store as its callers see it. Equal requests share one [`Pull`].

mod catalog;
mod grant;
mod import;
mod layers;
mod pull;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, io};

use bosun_host::Host;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, WeakShared};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use self::catalog::Catalog;
use self::pull::{Pull, Wanted};
use crate::archive::Archive;
use crate::failure::{Failure, within};
use crate::interface::{Image, ImageError, Request, Settings};
use crate::layout::Layout;
use crate::local_docker::LocalDocker;
use crate::name::{ImageName, full_name};
use crate::ownership::Ownership;
use crate::progress::{Meter, Progress};
use crate::registry::Clients;
use crate::unpack::Job;

/// An image is kept at least this long after a request for it, so that the caller has time to lock it.
const KEPT_MIN: Duration = Duration::from_mins(2);
/// Requests that begin within this time share one answer. For a later one, the name may stand for a newer image.
const TOGETHER_MAX: Duration = Duration::from_secs(1);

/// The images of a node. Clones are the same store.
#[derive(Clone)]
pub struct Store(Arc<Inner>);

struct Inner {
    host: Host,
    settings: Settings,
    docker: Option<LocalDocker>,
    location: OnceCell<(Layout, Ownership)>,
    clients: OnceCell<Clients>,
    /// By namespace and full name.
    archives: Mutex<BTreeMap<(String, String), PathBuf>>,
    running: Mutex<Vec<RunningPull>>,
}

type Outcome = BoxFuture<'static, Result<Image, ImageError>>;

/// A pull that further requests can join. It is cancelled when the last of them is dropped.
struct RunningPull {
    wanted: Wanted,
    started: Instant,
    outcome: WeakShared<Outcome>,
    /// Gone once the pull has ended.
    meter: Weak<Meter>,
}

impl Store {
    /// Touches neither the disk nor the network.
    pub fn new(host: Host, settings: Settings) -> Self {
        Self(Arc::new(Inner {
            host,
            docker: settings.local_docker.clone().map(LocalDocker::new),
            settings,
            location: OnceCell::new(),
            clients: OnceCell::new(),
            archives: Mutex::default(),
            running: Mutex::default(),
        }))
    }

    /// The directory of the settings. It may not exist yet.
    pub fn directory(&self) -> &Path {
        &self.0.settings.directory
    }

    /// Finds or pulls an image. Dropping the future cancels the pull, unless other requests wait for it.
    pub async fn get(&self, request: Request, progress: &Progress) -> Result<Image, ImageError> {
        let name: ImageName = request.name.parse().map_err(Failure::other)?;
        let archive = self
            .0
            .archives
            .lock()
            .get(&(request.namespace.clone(), name.to_string()))
            .cloned();
        let wanted = Wanted {
            name,
            archive: archive.map(|path| (request.namespace, path)),
            policy: request.policy,
            credentials: request.credentials,
        };
        let asked = self.0.host.clock.instant();
        let (started, outcome) = self.join(&wanted, progress);
        let mut image = outcome.await?;
        let was_pulled = image.pulled_in.is_some();
        if started + TOGETHER_MAX < asked {
            image = self.join(&wanted, progress).1.await?;
        }
        if was_pulled {
            image.pulled_in = Some(self.0.host.clock.instant() - asked);
        }
        Ok(image)
    }

    fn join(&self, wanted: &Wanted, progress: &Progress) -> (Instant, Shared<Outcome>) {
        let mut running = self.0.running.lock();
        running.retain(|pull| pull.meter.strong_count() > 0);
        for pull in running.iter().filter(|pull| pull.wanted == *wanted) {
            if let Some(outcome) = pull.outcome.upgrade() {
                progress.follow(pull.meter.clone());
                return (pull.started, outcome);
            }
        }
        let started = self.0.host.clock.instant();
        let pull = Pull {
            store: self.clone(),
            wanted: wanted.clone(),
            started,
            meter: Arc::default(),
        };
        let meter = Arc::downgrade(&pull.meter);
        progress.follow(meter.clone());
        let outcome = pull.run().boxed().shared();
        running.push(RunningPull {
            wanted: wanted.clone(),
            started,
            outcome: outcome.downgrade().expect("it has not been polled"),
            meter,
        });
        (started, outcome)
    }

    /// From now on, this namespace gets the image of this name from the archive, under every policy. `None` ends that. The setting
    /// is only in memory. The content of a path must never change.
    pub fn set_archive(&self, namespace: &str, name: &str, archive: Option<PathBuf>) {
        // No request can have an invalid name.
        let Ok(name) = full_name(name) else { return };
        let (key, mut archives) = ((namespace.to_owned(), name), self.0.archives.lock());
        match archive {
            Some(path) => archives.insert(key, path),
            None => archives.remove(&key),
        };
    }

    /// The full names of the images in an archive of `docker save` or an OCI archive, which may be compressed.
    pub async fn archive_names(&self, archive: &Path) -> Result<Vec<String>, String> {
        let path = archive.to_owned();
        let names = self
            .blocking(move || Ok(Archive::scan(&File::open(path)?)?.names()))
            .await;
        names.flatten().map_err(|failure| failure.message)
    }

    /// Removes the images that no container has used for this long, and what killed pulls have left. Logs a failure.
    pub async fn collect(&self, unused_for: Duration) {
        self.remove_unused(unused_for).await;
    }

    /// Returns whether any layer was removed.
    async fn remove_unused(&self, unused_for: Duration) -> bool {
        let removal = async {
            let sweep = move |catalog: &Catalog| {
                Ok((
                    catalog.sweep(unused_for.max(KEPT_MIN))?,
                    catalog.layout.has_scratch()?,
                ))
            };
            let (layers, has_scratch) = self.with_catalog(sweep).await?;
            if has_scratch {
                let (layout, ownership) = self.location().await?;
                let job = Job {
                    ownership: ownership.clone(),
                    layer: None,
                    parents: Vec::new(),
                };
                job.start(&self.0.settings.program, layout)?.1.await?;
            }
            Ok::<_, Failure>(layers)
        };
        let removed = removal.await;
        match &removed {
            Ok(0) => {}
            Ok(layers) => tracing::info!(layers, "removed unused images"),
            Err(error) => tracing::warn!(%error, "cannot remove unused images"),
        }
        removed.is_ok_and(|layers| layers > 0)
    }

    async fn location(&self) -> Result<&(Layout, Ownership), Failure> {
        let find = || {
            let directory = self.0.settings.directory.clone();
            self.blocking(move || {
                let ownership = Ownership::of_this_process();
                Ok((Layout::new(&directory, &ownership)?, ownership))
            })
        };
        self.0.location.get_or_try_init(find).await
    }

    async fn clients(&self) -> Result<&Clients, Failure> {
        let create = || {
            let ca_files = self.0.settings.registries.ca_files.clone();
            self.blocking(move || Clients::new(&ca_files))
        };
        self.0.clients.get_or_try_init(create).await
    }

    async fn with_catalog<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Catalog) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let catalog = Catalog {
            layout: self.location().await?.0.clone(),
            now: self.0.host.clock.wall().into(),
        };
        self.blocking(move || {
            work(&catalog).map_err(|error| {
                within(
                    format_args!("cannot use the image store {}", catalog.layout.root.display()),
                    error,
                )
            })
        })
        .await
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        Ok(self.0.host.workers.run("images", work).await??)
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_tuple("Store")
            .field(&self.0.settings.directory)
            .finish()
    }
}

impl From<Failure> for ImageError {
    fn from(failure: Failure) -> Self {
        Self::Pull {
            problem: failure.message,
            is_on_node: false,
            is_absent: false,
        }
    }
}
