//! Measures how much of a scarce resource the eviction of each pod would free. Claims and hostPaths outlive a pod, so they do not count.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_host::{Host, Taken};
use bosun_runtime::{ContainerId, Runtime};

use crate::pod::PodRecord;
use crate::pod::eviction::{PodAmounts, ScarceResource};

/// The files of a pod that use one resource.
pub(crate) struct PodFiles {
    uid: Arc<str>,
    directories: Vec<PathBuf>,
    /// For their output and their writable layers.
    containers: Vec<ContainerId>,
}

impl PodFiles {
    /// `volumes` is the directory with the volumes of all pods.
    pub(crate) fn of(record: &PodRecord, scarce: ScarceResource, volumes: &Path) -> Self {
        let directory = volumes.join(&*record.uid);
        let (directories, containers) = match scarce {
            ScarceResource::Disk | ScarceResource::Inodes => (vec![directory], kept_runs(record)),
            ScarceResource::Memory => (volumes_in_memory(record, &directory), Vec::new()),
            ScarceResource::Processes => (Vec::new(), Vec::new()),
        };
        Self {
            uid: Arc::clone(&record.uid),
            directories,
            containers,
        }
    }
}

/// The current and the previous run of each container. An engine keeps the layer of a run that has crashed on the full disk.
fn kept_runs(record: &PodRecord) -> Vec<ContainerId> {
    let tried = record.containers.iter().filter(|container| container.was_tried());
    let runs = tried.flat_map(|container| {
        let numbers = container.run.saturating_sub(1)..=container.run;
        numbers.map(move |run| ContainerId {
            run,
            ..record.container_id(container)
        })
    });
    runs.collect()
}

fn volumes_in_memory(record: &PodRecord, directory: &Path) -> Vec<PathBuf> {
    let volumes = record.pod.spec.iter().flat_map(|spec| &spec.volumes);
    let in_memory = volumes.filter_map(|volume| {
        let empty = volume.volume_source.as_ref()?.empty_dir.as_deref()?;
        (empty.medium == "Memory").then(|| directory.join(&volume.name))
    });
    in_memory.collect()
}

/// What the processes and the files of each pod use. `None` if that cannot be measured now.
pub(crate) async fn measure<R: Runtime>(
    host: &Host,
    runtime: &R,
    scarce: ScarceResource,
    pods: Vec<PodFiles>,
) -> Option<PodAmounts> {
    let mut amounts = PodAmounts::new();
    if !scarce.is_on_disk() {
        for (id, usage) in runtime.usage().await? {
            let amount = if scarce == ScarceResource::Memory {
                usage.memory_bytes
            } else {
                usage.threads
            };
            *amounts.entry(id.pod_uid).or_default() += amount;
        }
    }
    let amount_of = |taken: Taken| {
        if scarce == ScarceResource::Inodes {
            taken.inodes
        } else {
            taken.bytes
        }
    };
    for pod in pods {
        let amount = amounts.entry(pod.uid).or_default();
        for directory in pod.directories {
            let disk = Arc::clone(&host.disk);
            let walk = move || disk.taken(&directory);
            *amount += amount_of(host.workers.run("bosun-disk", walk).await.ok()?);
        }
        for id in &pod.containers {
            *amount += amount_of(runtime.disk_usage(id).await.unwrap_or_default());
        }
    }
    Some(amounts)
}
