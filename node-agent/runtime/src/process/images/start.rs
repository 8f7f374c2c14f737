//! Starts containers from images, and commands in them. Everything here blocks, and runs on a launcher thread.

use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bosun_launcher::{IdMapping, KeepWaiting, Launch, Launcher, Plan, Ready, Target};
use rustix::fs::{Mode, OFlags, mkdir, open};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use rustix::thread::{CapabilitySet, capabilities, gettid};

use super::{ImageContainer, Images, binds, plan};
use crate::container::{ContainerSpec, ImageRoot, Seccomp};
use crate::exit::StartError;
use crate::lease_enforcement;
use crate::linux::cgroups::{ControlGroup, follow_into_subgroup};
use crate::linux::init_process::with_ambient_capabilities;
use crate::linux::pid_namespace::PidNamespace;
use crate::linux::tree_removal::remove_tree;
use crate::linux::user_namespace;
use crate::process::exec::refuse_if_paused;
use crate::process::launch::{Launched, Spawned};
use crate::process::lifecycle::cgroup_name;
use crate::process::{Recovered, Shared};

/// How long the launcher may take. Source: the kubelet's timeout for requests to its runtime.
const START_MAX: Duration = Duration::from_mins(2);

/// Starts a container. Adds to `group` what it needs besides its limits. The caller removes that, and the scratch directory.
pub(in crate::process) fn start_container(
    shared: &Shared,
    recovered: &Recovered,
    spec: &ContainerSpec,
    root: &ImageRoot,
    group: &mut ControlGroup,
) -> Result<(Launched, ImageContainer), StartError> {
    let images = &recovered.images;
    let sandbox = images.sandboxes.get(&spec.id.pod_uid);
    let sandbox = sandbox
        .ok_or_else(|| "the namespaces of the pod have ended with the previous supervisor".to_owned())?;
    let image = root
        .hold()
        .map_err(|error| format!("the image is no longer on the node: {error}"))?;
    let scratch = images.create_scratch(spec)?;
    let (binds, mut descriptors) =
        binds::open(&*shared.host.disk, &shared.volumes, spec, &sandbox, &scratch)?;
    descriptors.extend(sandbox.namespaces().map_err(no_descriptor)?);
    descriptors.extend(namespaces_of_target(shared, spec)?);
    let container = bosun_launcher::Container {
        binds,
        ..plan::container(spec, root, scratch)?
    };
    let confined = confine(shared, recovered, spec, &container, group);
    let mut plan = new_plan(spec, container, group);
    if let Err(problem) = confined {
        let isolates = images
            .support
            .get()
            .is_some_and(|support| support.missing_isolation.is_none());
        if isolates && recovered.cgroups.filters_devices() {
            return Err(problem.into());
        }
        // Without a filter, the container must not get a device file for the node's disk. Images are unpacked without device files.
        plan.process.capabilities &= !CapabilitySet::MKNOD.bits();
    }
    let (launch, pid_namespace) = spawn_for_container(shared, recovered, spec)?;
    let start = || {
        let mut launch = launch;
        let in_time = time_limit(shared);
        let ready = launch.prepare(&plan, descriptors, &in_time);
        // Mounts may have taken long.
        if !lease_enforcement::may_start(shared, &spec.id) {
            return Err(StartError::no_lease());
        }
        let ready = ready?;
        let target = Target::Running {
            identity: ready.identity.clone(),
            own_network: sandbox.address().is_some(),
        };
        let first = watch(&ready)?;
        let launched = execute(shared, launch, ready, pid_namespace.clone(), &in_time)?;
        Ok((
            launched,
            ImageContainer {
                plan: Plan { target, ..plan },
                first,
                _sandbox: sandbox,
                _image: image,
            },
        ))
    };
    start().inspect_err(|_| pid_namespace.iter().for_each(|namespace| namespace.discard()))
}

/// What a container with a target has to join. The only container of a pod has the pod's IPC namespace, too.
fn namespaces_of_target(shared: &Shared, spec: &ContainerSpec) -> Result<Vec<OwnedFd>, String> {
    let Some(target) = &spec.target else {
        return Ok(Vec::new());
    };
    let opened = shared.runs.with_running(target, |running| {
        let pid = running.container.pid.as_raw_nonzero();
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        ["pid", "ipc"].map(|kind| open(format!("/proc/{pid}/ns/{kind}"), flags, Mode::empty()))
    });
    let opened: Result<Vec<OwnedFd>, Errno> = opened
        .ok_or("its target container has ended")?
        .into_iter()
        .collect();
    opened.map_err(|error| format!("cannot open the namespaces of its target container: {error}"))
}

/// Starts the command of `spec` in a running container, whose first process is `first`.
pub(in crate::process) fn start_command(
    shared: &Shared,
    images: &Images,
    container: &ImageContainer,
    first: Pid,
    spec: &ContainerSpec,
) -> Result<Launched, String> {
    let mut plan = Plan {
        process: plan::process(spec),
        ..container.plan.clone()
    };
    plan.process.capabilities = container.plan.process.capabilities;
    for file in &mut plan.control_groups {
        follow_into_subgroup(&*shared.host.disk, file, first);
    }
    let mut launch = spawn(images.launcher.as_ref()?)?;
    let in_time = time_limit(shared);
    // A pause waits for this start, and kills the container if that takes long.
    let keep_waiting = || {
        refuse_if_paused(shared, &spec.id).map_err(|error| error.to_string())?;
        in_time()
    };
    let descriptors = vec![container.first.try_clone().map_err(no_descriptor)?];
    let ready = launch.prepare(&plan, descriptors, &keep_waiting)?;
    execute(shared, launch, ready, None, &keep_waiting)
}

/// Takes an empty container up to the execution of its program. Returns what its isolation has lacked.
pub(super) fn trial(shared: &Shared, recovered: &Recovered) -> Result<Option<String>, String> {
    if let Some(reason) = &recovered.isolation.shared_processes {
        let advice = user_namespace::advice(&*shared.host.disk);
        return Err(format!("containers get no namespaces here: {reason}; {advice}"));
    }
    let mut spec = ContainerSpec::default();
    // Several threads may try at once.
    spec.id.pod_uid = format!("trial-{}", gettid().as_raw_nonzero()).into();
    spec.security.seccomp = Seccomp::RuntimeDefault;
    let scratch = recovered.images.create_scratch(&spec)?;
    let container = plan::container(&spec, &ImageRoot::default(), scratch.clone())?;
    let mut group = ControlGroup::default();
    let confined = confine(shared, recovered, &spec, &container, &mut group);
    let plan = new_plan(&spec, container, &group);
    let ready = spawn_for_container(shared, recovered, &spec).and_then(|(mut launch, pid_namespace)| {
        let ready = launch.prepare(&plan, Vec::new(), &time_limit(shared));
        drop(launch);
        pid_namespace.inspect(|namespace| namespace.discard());
        ready
    });
    group.discard();
    remove_tree(&scratch).map_err(|error| format!("cannot remove {}: {error}", scratch.display()))?;
    Ok(if ready?.is_in_chroot {
        Some("this machine refuses pivot_root".to_owned())
    } else if plan.ids == IdMapping::Same {
        confined.err().filter(|_| recovered.cgroups.filters_devices())
    } else {
        Some("the agent does not run as root with CAP_SYS_ADMIN".to_owned())
    })
}

impl Images {
    fn create_scratch(&self, spec: &ContainerSpec) -> Result<PathBuf, String> {
        let scratch = self.scratch(&spec.id);
        for directory in [&self.directory, &scratch] {
            // Containers can create setuid programs there, which no user of the node may reach.
            match mkdir(directory, Mode::RWXU) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(format!("cannot create {}: {error}", directory.display())),
            }
        }
        Ok(scratch)
    }
}

/// Gives a container its share of busy CPUs, and only its own devices.
fn confine(
    shared: &Shared,
    recovered: &Recovered,
    spec: &ContainerSpec,
    container: &bosun_launcher::Container,
    group: &mut ControlGroup,
) -> Result<(), String> {
    let (disk, name) = (&*shared.host.disk, cgroup_name(&spec.id, &recovered.owner));
    recovered
        .cgroups
        .set_weight(disk, &name, spec.requested_cpu_milli, group);
    if container.privileged {
        return Ok(());
    }
    let filtered = recovered
        .cgroups
        .filter_devices(disk, &name, &container.devices, group);
    filtered.map_err(|error| format!("cannot limit the devices of a container: {error}"))
}

fn new_plan(spec: &ContainerSpec, container: bosun_launcher::Container, group: &ControlGroup) -> Plan {
    Plan {
        target: Target::New(Box::new(container)),
        process: plan::process(spec),
        control_groups: group.files_to_join(),
        host_pid: spec.host_pid,
        ids: user_namespace::id_mapping(),
    }
}

/// The container's PID namespace will be inside that of an init process, so that it ends with the supervisor.
fn spawn_for_container(
    shared: &Shared,
    recovered: &Recovered,
    spec: &ContainerSpec,
) -> Result<(Launch, Option<Arc<PidNamespace>>), String> {
    let launcher = recovered.images.launcher.clone()?;
    if spec.host_pid || spec.target.is_some() {
        return Ok((spawn(&launcher)?, None));
    }
    recovered
        .isolation
        .below_init(&shared.host, shared.mark_of(&spec.id), move || spawn(&launcher))
}

fn spawn(launcher: &Launcher) -> Result<Launch, String> {
    capabilities(None)
        .map_err(io::Error::from)
        .and_then(|own| with_ambient_capabilities(own.permitted, || launcher.spawn()))
        .map_err(|error| format!("cannot start the launcher of containers: {error}"))
}

/// A [`KeepWaiting`] that fails after [`START_MAX`] from now.
fn time_limit(shared: &Shared) -> impl Fn() -> Result<(), String> {
    let deadline = shared.host.clock.instant() + START_MAX;
    move || {
        if shared.host.clock.instant() < deadline {
            return Ok(());
        }
        Err(format!(
            "the process did not start within {} s; check the NFS servers of its volumes and the hooks of its devices",
            START_MAX.as_secs()
        ))
    }
}

fn execute(
    shared: &Shared,
    launch: Launch,
    ready: Ready,
    pid_namespace: Option<Arc<PidNamespace>>,
    keep_waiting: KeepWaiting<'_>,
) -> Result<Launched, String> {
    let spawned = Spawned {
        pid: ready.pid,
        pidfd: watch(&ready)?,
        start_ticks: None,
    };
    let started_at = shared.host.clock.wall();
    launch.execute(keep_waiting)?;
    Ok(Launched::new(
        &shared.host,
        spawned,
        ready.streams,
        pid_namespace,
        started_at,
    ))
}

fn watch(ready: &Ready) -> Result<OwnedFd, String> {
    pidfd_open(ready.pid, PidfdFlags::empty()).map_err(|error| format!("cannot watch the process: {error}"))
}

fn no_descriptor(error: io::Error) -> String {
    format!("cannot open the namespaces of the pod: {error}")
}
