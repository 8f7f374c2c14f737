//! The Node object with which an agent joins: the machine's properties, overridden by the agent's settings.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use bosun_host::Disk;
use bosun_proto::core_v1::{Node, NodeAddress, NodeCondition, NodeSpec, NodeStatus, NodeSystemInfo};
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::node_loss::REPORTS_LOST_PODS;
use bosun_proto::node_loss::{
    CANNOT_PAUSE, DATA_DIRECTORY_ANNOTATION, NODE_LOSS_POLICIES, OUTDATED_SUPERVISOR_ANNOTATION,
    WATCHDOG_ANNOTATION,
};
use bosun_proto::pod_runtime::{BUILTIN_RUNTIME, IMAGE_ISOLATION, MIXED_RUNTIME};
use bosun_proto::scalars::{Amount, Quantity};
use bosun_proto::volumes::{CLONES_AND_EPHEMERAL_VOLUMES, CSI_VOLUMES, RELEASES_VOLUMES};
use bosun_proto::{KUBERNETES_RELEASE, POD_ISOLATION, RUNS_EPHEMERAL_CONTAINERS};
use bosun_runtime::linux::machine::kernel_release;
use bosun_runtime::linux::proc::{boot_id, read_proc};
use bosun_runtime::{BuiltinImages, Recovery};

use crate::config::Config;
use crate::devices::Devices;
use crate::node::gauge::{Gauge, PARTS, memory_reserve};
use crate::node::pressure;
use crate::own_address::{INTERNAL_IP, OwnAddress};
use crate::pod::NodeFacts;
use crate::pod::ignored_limits::IgnoredLimits;
use crate::pod::network::Reach;
use crate::pod::settings::KnownSettings;

/// The properties of the machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MachineInfo {
    pub(crate) cpus: i64,
    pub(crate) memory_bytes: i64,
    pub(crate) disk_bytes: i64,
    pub(crate) id: String,
    pub(crate) boot_id: String,
    /// See [`NodeFacts::boot`].
    pub(crate) boot: String,
    /// [`bosun_runtime::Runtime::watchdog_time`]
    pub(crate) watchdog_time: Option<Duration>,
    /// Tells the data directory from its copies, also from those in a cloned virtual machine.
    pub(crate) data_directory: Option<String>,
    pub(crate) kernel: String,
    pub(crate) os_image: String,
    /// How many processes and threads it can have.
    pub(crate) processes: Option<u64>,
    /// The conditions about memory, disk and processes at the start.
    pub(crate) pressure: Vec<NodeCondition>,
    /// Not inspected, since the settings have a say: see [`crate::devices::discover`].
    pub(crate) devices: Devices,
}

impl MachineInfo {
    /// Inspects the machine. Unknown properties are empty or 0.
    pub(crate) fn inspect(disk: &dyn Disk, data_directory: &Path, gauge: &Gauge) -> Self {
        let read = |path: &str| read_proc(disk, path).unwrap_or_default();
        let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            cpus: i64::try_from(cpus).unwrap_or(1),
            memory_bytes: gauge.memory().map_or(0, |memory| memory.total.cast_signed()),
            disk_bytes: disk
                .space(data_directory)
                .map_or(0, |space| i64::try_from(space.total).unwrap_or(i64::MAX)),
            id: read("/etc/machine-id").trim().to_owned(),
            boot_id: boot_id(disk),
            boot: boot(disk, data_directory),
            watchdog_time: None,
            data_directory: disk.fingerprint(data_directory).map(|directory| {
                // Only root may read it.
                format!("{}/{directory}", read("/sys/class/dmi/id/product_uuid").trim())
            }),
            kernel: kernel_release(disk),
            os_image: os_image(&read("/etc/os-release")),
            processes: gauge.processes().map(|processes| processes.total),
            pressure: pressure::at_start(gauge),
            devices: Devices::default(),
        }
    }
}

fn os_image(os_release: &str) -> String {
    os_release
        .lines()
        .find_map(|line| line.strip_prefix("PRETTY_NAME="))
        .map_or_else(|| "Linux".to_owned(), |name| name.trim_matches('"').to_owned())
}

/// The capacity of the node, by resource name.
fn capacity(config: &Config, machine: &MachineInfo) -> BTreeMap<String, Amount> {
    let mut capacity = BTreeMap::from([
        ("cpu".to_owned(), Amount::from_value(machine.cpus)),
        ("memory".to_owned(), Amount::from_bytes(machine.memory_bytes)),
        (
            "ephemeral-storage".to_owned(),
            Amount::from_bytes(machine.disk_bytes),
        ),
        ("pods".to_owned(), Amount::from_value(i64::from(config.pods_max))),
    ]);
    for (resource, count) in machine.devices.counts() {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        capacity.insert(resource.clone(), Amount::from_value(count));
    }
    capacity.extend(config.capacity.clone());
    capacity
}

/// What pods may use of it: all but a reserve, so that the machine does not run short. Values from the settings are
/// not reduced.
fn allocatable(config: &Config, machine: &MachineInfo) -> BTreeMap<String, Amount> {
    let parts = i64::try_from(PARTS).unwrap_or(i64::MAX);
    let kept = [
        (
            "memory",
            memory_reserve(machine.memory_bytes.cast_unsigned()).cast_signed(),
        ),
        ("ephemeral-storage", machine.disk_bytes / parts),
    ];
    let mut allocatable = capacity(config, machine);
    for (resource, kept) in kept {
        if let Some(amount) = allocatable
            .get_mut(resource)
            .filter(|_| !config.capacity.contains_key(resource))
        {
            *amount = Amount::from_bytes(amount.value().saturating_sub(kept).max(0));
        }
    }
    allocatable
}

/// The properties of the node that pods can see. `api_port` comes from [`crate::api_forwarder`].
pub(crate) fn facts(
    config: &Config,
    machine: &MachineInfo,
    runtime: &Recovery,
    api_port: Option<u16>,
) -> NodeFacts {
    let (version, has_images) = (runtime.version.as_str(), runtime.has_images);
    // Half of them, so that no container uses up what the agent needs. Processes of the node have no limit by
    // default, since that would take a control group for each container.
    let by_default = machine.processes.map(|possible| possible / 2);
    let address = OwnAddress::new(config.address).current().to_string();
    let ignored_limits = IgnoredLimits::new(runtime.missing_controllers.clone());
    if config.pids_limit.is_some() && ignored_limits.contains("pids") {
        tracing::warn!(
            "--pids-limit is ignored: this node cannot create such control groups; run the agent as root with a writable /sys/fs/cgroup"
        );
    }
    let runtime_name = version.split_once("://").map_or(version, |(name, _)| name);
    let data_directory =
        std::path::absolute(&config.data_directory).unwrap_or_else(|_| config.data_directory.clone());
    NodeFacts {
        name: config.node_name.clone(),
        boot: machine.boot.clone(),
        probe_address: address.clone(),
        address,
        allocatable: allocatable(config, machine),
        memory_bytes: machine.memory_bytes,
        ignored_limits,
        runtime_name: runtime_name.to_owned(),
        has_images,
        builtin_images: runtime.builtin_images,
        loaded_images: Default::default(),
        mounts_volumes: runtime.mounts_volumes,
        volumes: data_directory.join("volumes"),
        logs: (runtime_name != "docker").then(|| bosun_runtime::logs_root(&data_directory)),
        api_port,
        is_root: rustix::process::getuid().is_root(),
        processes_max: config.pids_limit,
        image_processes_max: by_default,
        settings: KnownSettings::default(),
        csi_mounts: BTreeMap::new(),
        holds_fenced: false,
        priority_without_class: None,
        is_embedded: config.is_embedded,
        network: Default::default(),
        reach: Reach::Off,
        has_pod_networks: false,
        devices: machine.devices.clone(),
    }
}

/// The Node object. `isolates_pods` comes from [`bosun_runtime::Runtime::pod_isolation`].
pub(crate) fn node_object(
    config: &Config,
    machine: &MachineInfo,
    runtime: &Recovery,
    isolates_pods: bool,
) -> Node {
    let (major, minor) = KUBERNETES_RELEASE;
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let mut labels = BTreeMap::from([
        ("kubernetes.io/hostname".to_owned(), config.node_name.clone()),
        ("kubernetes.io/os".to_owned(), "linux".to_owned()),
        ("kubernetes.io/arch".to_owned(), architecture.to_owned()),
    ]);
    labels.extend(config.labels.clone());
    let quantities = |amounts: BTreeMap<String, Amount>| -> BTreeMap<String, Quantity> {
        let amounts = amounts.into_iter();
        amounts.map(|(name, amount)| (name, amount.into())).collect()
    };
    let address = |kind: &str, address: String| NodeAddress {
        r#type: kind.to_owned(),
        address,
    };
    let directory = machine.data_directory.iter();
    let directory = directory.map(|directory| (DATA_DIRECTORY_ANNOTATION.to_owned(), directory.clone()));
    let watchdog = machine
        .watchdog_time
        .map(|time| (WATCHDOG_ANNOTATION.to_owned(), time.as_secs().to_string()));
    let supervisor = runtime.outdated_supervisor.clone();
    let supervisor = supervisor.map(|version| (OUTDATED_SUPERVISOR_ANNOTATION.to_owned(), version));
    Node {
        metadata: Some(ObjectMeta {
            name: config.node_name.clone(),
            labels: labels.into(),
            annotations: directory
                .chain(watchdog)
                .chain(supervisor)
                .collect::<BTreeMap<_, _>>()
                .into(),
            ..ObjectMeta::default()
        }),
        spec: Some(NodeSpec {
            taints: config.taints.clone(),
            ..NodeSpec::default()
        }),
        status: Some(NodeStatus {
            allocatable: quantities(allocatable(config, machine)),
            capacity: quantities(capacity(config, machine)),
            conditions: machine.pressure.clone(),
            addresses: vec![
                address(INTERNAL_IP, OwnAddress::new(config.address).current().to_string()),
                address("Hostname", config.node_name.clone()),
            ],
            node_info: Some(NodeSystemInfo {
                machine_id: machine.id.clone(),
                system_uuid: machine.id.clone(),
                boot_id: machine.boot_id.clone(),
                kernel_version: machine.kernel.clone(),
                os_image: machine.os_image.clone(),
                container_runtime_version: runtime.version.clone(),
                kubelet_version: format!("v{major}.{minor}.0-bosun.{}", env!("CARGO_PKG_VERSION")),
                kube_proxy_version: String::new(),
                operating_system: "linux".to_owned(),
                architecture: architecture.to_owned(),
                ..NodeSystemInfo::default()
            }),
            declared_features: features(config, runtime, isolates_pods),
            ..NodeStatus::default()
        }),
    }
}

fn boot(disk: &dyn Disk, data_directory: &Path) -> String {
    let supervisor = disk
        .read(&bosun_runtime::supervisor::pid_path(data_directory))
        .unwrap_or_default();
    format!(
        "{}/{}",
        boot_id(disk),
        String::from_utf8_lossy(&supervisor).trim()
    )
}

fn features(config: &Config, runtime: &Recovery, isolates_pods: bool) -> Vec<String> {
    let (images, isolation) = match runtime.builtin_images {
        None => (None, POD_ISOLATION),
        Some(BuiltinImages::IfNeeded) => (Some(MIXED_RUNTIME), IMAGE_ISOLATION),
        Some(BuiltinImages::ByDefault) => (Some(BUILTIN_RUNTIME), IMAGE_ISOLATION),
    };
    // Servers of 0.6.0 read these four.
    [
        CLONES_AND_EPHEMERAL_VOLUMES,
        NODE_LOSS_POLICIES,
        RELEASES_VOLUMES,
        RUNS_EPHEMERAL_CONTAINERS,
    ]
    .into_iter()
    .chain([REPORTS_LOST_PODS])
    .chain(images)
    .chain(config.kubelet_directory.is_some().then_some(CSI_VOLUMES))
    .chain(isolates_pods.then_some(isolation))
    .chain(runtime.cannot_pause.then_some(CANNOT_PAUSE))
    .map(str::to_owned)
    .chain(config.features.clone())
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::own_address::set_address;

    #[test]
    fn the_machine_is_described_and_settings_win() {
        let disk = bosun_host::Host::system().disk;
        let gauge = Gauge::new(&disk, Path::new("/"), &Recovery::default());
        let machine = MachineInfo::inspect(&*disk, Path::new("/"), &gauge);
        assert!(
            machine.cpus > 0 && machine.memory_bytes > 0 && !machine.kernel.is_empty(),
            "{machine:?}"
        );
        let mut config = Config::new("node-1", vec!["x:1".to_owned()], "/data");
        config.capacity = BTreeMap::from([("cpu".to_owned(), Amount::from_milli(1500))]);
        config.labels = BTreeMap::from([("zone".to_owned(), "a".to_owned())]);
        config.pods_max = 400;
        let runtime = |version: &str| Recovery {
            version: version.to_owned(),
            ..Recovery::default()
        };
        let features = |isolates_pods| {
            let node = node_object(&config, &machine, &runtime("docker://9"), isolates_pods);
            node.status.unwrap().declared_features
        };
        assert_eq!((features(true).len(), features(false).len()), (6, 5));
        let mut node = node_object(&config, &machine, &runtime("process://9"), false);
        set_address(&mut node, "10.0.0.9".parse().unwrap());
        let labels = node.metadata.unwrap().labels;
        assert_eq!(
            (labels["zone"].as_str(), labels["kubernetes.io/hostname"].as_str()),
            ("a", "node-1")
        );
        let status = node.status.unwrap();
        assert_eq!(status.addresses[0].address, "10.0.0.9");
        assert_eq!(
            (
                status.allocatable["cpu"].string.as_str(),
                status.capacity["pods"].string.as_str()
            ),
            ("1500m", "400")
        );
        let info = status.node_info.unwrap();
        assert!(info.kubelet_version.starts_with("v1.") && info.container_runtime_version == "process://9");
        let runtime = Recovery {
            version: "process://9".to_owned(),
            ..Recovery::default()
        };
        let facts = facts(&config, &machine, &runtime, None);
        assert_eq!(
            (facts.runtime_name.as_str(), facts.probe_address.as_str()),
            ("process", "127.0.0.1")
        );
    }

    #[test]
    fn pods_may_use_all_but_what_keeps_the_machine_from_running_short() {
        let machine = MachineInfo {
            memory_bytes: 1 << 30,
            disk_bytes: 1_000,
            ..MachineInfo::default()
        };
        let mut config = Config::new("node-1", vec!["x:1".to_owned()], "/data");
        let offered = |config: &Config| {
            let allocatable = allocatable(config, &machine);
            ["memory", "ephemeral-storage"].map(|name| allocatable[name].value())
        };
        assert_eq!(offered(&config), [924 << 20, 900]);
        config.capacity = BTreeMap::from([("memory".to_owned(), Amount::from_bytes(50 << 20))]);
        assert_eq!(offered(&config), [50 << 20, 900]);
    }

    #[test]
    fn a_node_with_host_processes_declares_only_the_isolation_of_images() {
        let runtime = Recovery {
            builtin_images: Some(BuiltinImages::ByDefault),
            ..Recovery::default()
        };
        let config = Config::new("node-1", Vec::new(), "/data");
        assert_eq!(
            features(&config, &runtime, true)[5..],
            [BUILTIN_RUNTIME, IMAGE_ISOLATION]
        );
    }

    #[test]
    fn the_name_of_the_system_is_found() {
        assert_eq!(os_image("NAME=x\nPRETTY_NAME=\"Debian 12\"\n"), "Debian 12");
        assert_eq!(os_image(""), "Linux");
    }
}
