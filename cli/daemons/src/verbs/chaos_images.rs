//! Pulls the images of `bosun chaos` before its cluster starts. A pull would distort the verdict, and nodes whose links can be cut
//! reach no registry.

use anyhow::{Context as _, Result, bail};
use bosun_commands::command_context::CommandContext;
use bosun_commands::manifest::ManifestObject;
use bosun_core::kinds::{self, pod_security};
use bosun_node_agent::pod::pull_secrets;
use bosun_node_agent::pod::settings::KnownSettings;
use bosun_proto::Object;
use bosun_proto::core_v1::{Container, Pod};
use bosun_proto::pod_runtime::{ImageNeed, NodeRuntime, program};
use bosun_runtime::images::{ImageError, Progress, PullPolicy, Request, Store};
use bosun_runtime::{DEFAULT_PATH, RuntimeKind};
use std::fs::File;
use std::path::Path;

/// An image that a pod of the manifests may get.
struct Wanted {
    request: Request,
    fallback: HostFallback,
}

/// After which failed pulls a pod is a host process. The strictest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum HostFallback {
    Never,
    /// The pod has `args` without `command`, so a registry in trouble must not choose its program.
    IfAbsent,
    Always,
}

impl HostFallback {
    fn applies_to(self, error: &ImageError) -> bool {
        match self {
            Self::Never => false,
            Self::IfAbsent => matches!(
                error,
                ImageError::NotPresent | ImageError::Pull { is_absent: true, .. }
            ),
            Self::Always => true,
        }
    }
}

/// Returns a lock for each image, which keeps the nodes from collecting it.
#[expect(clippy::disallowed_methods, reason = "the image store is on the real disk")]
pub(super) async fn pull(
    context: &CommandContext,
    store: Option<&Store>,
    manifests: &[ManifestObject],
    runtime: &RuntimeKind,
) -> Result<Vec<File>> {
    let runtime = match runtime {
        RuntimeKind::Mixed => NodeRuntime::Mixed,
        RuntimeKind::Builtin => NodeRuntime::Builtin,
        RuntimeKind::Process | RuntimeKind::Containerd(_) | RuntimeKind::Docker(_) => {
            manifests.iter().try_for_each(check_host_process)?;
            return Ok(Vec::new());
        }
    };
    let mut objects: Vec<Object> = manifests.iter().map(|manifest| manifest.object.clone()).collect();
    objects.iter_mut().for_each(kinds::fill_defaults);
    let mut locks = Vec::new();
    for Wanted {
        mut request,
        fallback,
    } in wanted(&objects, runtime, Path::is_file)
    {
        let store = store.context("there is no place for images: set HOME or --image-dir")?;
        let (name, progress) = (request.name.clone(), Progress::default());
        context.terminal.note(&format!("getting image {name:?}"));
        let mut image = store.get(request.clone(), &progress).await;
        if let Err(ImageError::Pull {
            problem,
            is_on_node: true,
            ..
        }) = &image
        {
            context
                .terminal
                .warning(&format!("image {name:?} may be outdated: {problem}"));
            request.policy = PullPolicy::IfMissing;
            image = store.get(request, &progress).await;
        }
        match image {
            Ok(image) => {
                let lock = File::open(image.lock)?;
                lock.lock_shared()?;
                locks.push(lock);
            }
            Err(error) if fallback.applies_to(&error) => context.terminal.warning(&format!(
                "cannot pull image {name:?}, so its pods are host processes: {error}"
            )),
            Err(error) => bail!("cannot pull image {name:?}: {error}"),
        }
    }
    Ok(locks)
}

/// Fails for a manifest whose pods cannot run without their images.
fn check_host_process(manifest: &ManifestObject) -> Result<()> {
    let need = kinds::pod_spec_and_path(&manifest.object).map(|(spec, _)| ImageNeed::of_spec(spec));
    if need.is_some_and(|need| need.gets_image(NodeRuntime::Mixed) == Some(true)) {
        bail!(
            "{} cannot run without its image; leave out --runtime process",
            manifest.reference()
        );
    }
    Ok(())
}

fn wanted(objects: &[Object], runtime: NodeRuntime, is_file: impl Fn(&Path) -> bool) -> Vec<Wanted> {
    let (mut secrets, mut isolated) = (bosun_proto::node::Settings::default(), Vec::new());
    for object in objects {
        match object {
            Object::Secret(secret) => secrets.secrets.push(bosun_proto::core_v1::Secret::clone(secret)),
            Object::Namespace(namespace) if pod_security::needs_isolation(namespace) => {
                isolated.push(&object.metadata().name);
            }
            _ => {}
        }
    }
    let mut settings = KnownSettings::default();
    settings.update(secrets);
    let mut all: Vec<Wanted> = Vec::new();
    for object in objects {
        let Some((spec, _)) = kinds::pod_spec_and_path(object) else {
            continue;
        };
        let namespace = &object.metadata().namespace;
        let containers = || spec.init_containers.iter().chain(&spec.containers);
        let gets_image = ImageNeed::of(spec, isolated.contains(&namespace)).gets_image(runtime);
        let fallback = match gets_image {
            Some(true) => HostFallback::Never,
            None if containers().any(|container| container.command.is_empty()) => HostFallback::IfAbsent,
            None if containers().any(|container| lacks_program(container, &is_file)) => HostFallback::Always,
            Some(false) | None => continue,
        };
        let pod = Pod {
            metadata: Some(object.metadata().clone()),
            spec: Some(spec.clone().into()),
            ..Pod::default()
        };
        for container in containers() {
            let request = Request {
                name: container.image.clone(),
                namespace: namespace.clone(),
                policy: bosun_node_agent::pod::images::pull_policy(container),
                credentials: pull_secrets::find(&pod, &container.image, &settings).credentials,
            };
            match all.iter_mut().find(|earlier| earlier.request == request) {
                Some(earlier) => earlier.fallback = earlier.fallback.min(fallback),
                None => all.push(Wanted { request, fallback }),
            }
        }
    }
    all
}

/// Whether neither this machine nor a volume has the program. The agent decides later, and also expands variables.
fn lacks_program(container: &Container, is_file: impl Fn(&Path) -> bool) -> bool {
    let Some(name) = program(container) else {
        return true;
    };
    let search = match container.env.iter().rfind(|variable| variable.name == "PATH") {
        _ if name.contains('/') => "",
        Some(path) => &path.value,
        None => DEFAULT_PATH,
    };
    !search.split(':').any(|directory| {
        let path = Path::new("/")
            .join(&container.working_dir)
            .join(directory)
            .join(name);
        is_file(&path)
            || container
                .volume_mounts
                .iter()
                .any(|mount| path.starts_with(&mount.mount_path))
    })
}
