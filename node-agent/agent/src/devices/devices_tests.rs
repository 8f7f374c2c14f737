//! Pretended devices, from the files of a machine to the variables of a container.

use std::path::Path;

use bosun_host::Disk as _;
use bosun_host_testing::SimulatedDisk;
use bosun_proto::core_v1::Pod;
use serde_json::{Value, json};

use super::nvidia::RESOURCE;
use super::*;

const FIRST: &str = "/proc/driver/nvidia/gpus/0000:01:00.0/information";
const DRIVER: [(&str, &str); 3] = [
    (FIRST, "Model: \t\t X\nGPU UUID: \t GPU-a\nGPU Excluded:\t No\n"),
    (
        "/proc/driver/nvidia/gpus/0000:02:00.0/information",
        "GPU UUID: \t GPU-x\nGPU Excluded:\t Yes\n",
    ),
    (
        "/proc/driver/nvidia/gpus/0000:03:00.0/information",
        "GPU UUID: \t GPU-????????-????\n",
    ),
];
const NVIDIA_CDI: &str = "
kind: nvidia.com/gpu
devices:
- {name: 0, containerEdits: {deviceNodes: [{path: /dev/nvidia0}]}}
- {name: '1:0', containerEdits: {deviceNodes: [{path: /dev/nvidia1}, {path: /dev/cap1}]}}
- {name: '1:1', containerEdits: {deviceNodes: [{path: /dev/nvidia1}, {path: /dev/cap2}]}}
- {name: MIG-b, containerEdits: {deviceNodes: [{path: /dev/nvidia1}, {path: /dev/cap1}]}}
- {name: MIG-c, containerEdits: {deviceNodes: [{path: /dev/nvidia1}, {path: /dev/cap2}]}}
- {name: all, containerEdits: {deviceNodes: [{path: /dev/nvidia0}, {path: /dev/nvidia1}]}}
containerEdits: {env: [NVIDIA_VISIBLE_DEVICES=void], hooks: [{path: /hook}]}
";

fn machine(files: &[(&str, &str)]) -> SimulatedDisk {
    let disk = SimulatedDisk::new();
    disk.create_directory(Path::new("/data")).unwrap();
    for (path, content) in files {
        let path = Path::new(path);
        disk.create_directory(path.parent().unwrap()).unwrap();
        disk.write_atomically(path, content.as_bytes()).unwrap();
    }
    disk
}

fn start(disk: &SimulatedDisk, options: &str) -> Result<Devices, String> {
    let options: Vec<ResourceOption> = options
        .split_whitespace()
        .map(str::parse)
        .collect::<Result<_, _>>()?;
    for option in &options {
        assert_eq!(option.to_string().parse().as_ref(), Ok(option));
    }
    discover(disk, &options, Path::new("/data")).map_err(|error| error.to_string())
}

fn offered(disk: &SimulatedDisk, options: &str) -> String {
    let offers = start(disk, options)
        .unwrap()
        .offers
        .into_iter()
        .map(|(resource, offer)| {
            let names: Vec<String> = offer.devices.into_iter().map(|device| device.name).collect();
            format!("{resource}={}", names.join(","))
        });
    offers.collect::<Vec<_>>().join(" ")
}

fn container(name: &str, gpus: u32) -> Value {
    json!({"name": name, "resources": {"requests": {RESOURCE: gpus.to_string()}}})
}

fn pod_of(uid: &str, spec: &Value) -> Pod {
    crate::pod::testing::pod(&json!({"metadata": {"uid": uid}, "spec": spec}).to_string())
}

fn pod(uid: &str, gpus: u32) -> Pod {
    pod_of(uid, &json!({"containers": [container("main", gpus)]}))
}

/// The devices that the pod gets while the pods with these uids run.
fn assign(devices: &mut Devices, pod: &Pod, running: &[&str]) -> Option<String> {
    devices.assignments = devices.assign(pod, |uid| running.contains(&uid))?;
    Some(
        devices
            .assignments
            .of(&pod.metadata.as_ref()?.uid, RESOURCE)
            .join(","),
    )
}

/// The GPUs that the pod's first container is limited to, as a host process and in an engine.
fn visible(devices: &Devices, pod: &Pod) -> [String; 2] {
    [(false, "CUDA_VISIBLE_DEVICES"), (true, "NVIDIA_VISIBLE_DEVICES")].map(
        |(has_images, name)| match devices.grant(pod, &pod.spec.as_ref().unwrap().containers[0], has_images) {
            Ok(mut grant) => grant.variables.remove(name).unwrap_or_else(|| "unset".to_owned()),
            Err(problem) => problem,
        },
    )
}

#[test]
fn options_select_from_the_devices_of_the_machine_or_define_devices() {
    let disk = machine(&DRIVER);
    for (options, expected) in [
        ("", "nvidia.com/gpu=GPU-a,1"),
        ("nvidia.com/gpu=1", "nvidia.com/gpu=GPU-a"),
        ("nvidia.com/gpu=GPU-b", "nvidia.com/gpu=GPU-b"),
        ("nvidia.com/gpu=1,", "nvidia.com/gpu=1"),
        ("nvidia.com/gpu=0 a.b/c=2 a.b/d=x,0", "a.b/c=0,1 a.b/d=x,0"),
    ] {
        assert_eq!(offered(&disk, options), expected);
    }
}

#[test]
fn bad_options_are_refused() {
    let disk = machine(&[DRIVER[0], ("/dev/x", "")]);
    for (options, expected) in [
        ("a.b/c=", "NAME=COUNT"),
        ("cpu=2", "DOMAIN/NAME"),
        ("kubernetes.io/x=2", "DOMAIN/NAME"),
        ("a.b/c=-1", "not a count"),
        ("a.b/c=4Gi", "not a count"),
        ("a.b/c=1025", "at most 1024"),
        ("a.b/c=x,,y", "not the name of a device"),
        ("a.b/c=1,a.b/d=2", "not the name of a device"),
        ("a.b/c=all", "not one device"),
        ("a.b/c=1 a.b/c=2", "given twice"),
        ("a.b/c=/dev/y", "cannot find /dev/y"),
        ("a.b/c=/dev/x a.b/d=/dev/x", "listed twice"),
        ("nvidia.com/gpu=0,GPU-a", "listed twice"),
        ("nvidia.com/gpu=2", "only the devices GPU-a;"),
        ("nvidia.com/gpu=GPU-b", "only the devices GPU-a;"),
    ] {
        let refusal = start(&disk, options).unwrap_err();
        assert!(refusal.contains(expected), "{options}: {refusal}");
    }
    let refusal = start(&machine(&[("/data/devices.json", "{")]), "").unwrap_err();
    assert!(refusal.contains("/data/devices.json"), "{refusal}");
}

#[test]
fn each_device_of_cdi_specifications_counts_once() {
    let other = r#"{"kind": "a.b/c", "devices": [{"name": "x", "containerEdits": {"env": ["V=old"]}}]}"#;
    let disk = machine(&[
        DRIVER[0],
        ("/etc/cdi/broken.yaml", "kind: ["),
        ("/etc/cdi/nvidia.yaml", NVIDIA_CDI),
        ("/etc/cdi/other.json", other),
        ("/etc/cdi/other.json.bak", &other.replace("a.b/c", "a.b/d")),
        (
            "/var/run/cdi/again.yaml",
            &NVIDIA_CDI.replace("kind: ", "kind: management."),
        ),
        ("/var/run/cdi/nvidia.yaml", NVIDIA_CDI),
        ("/var/run/cdi/other.json", &other.replace("old", "new")),
    ]);
    assert_eq!(offered(&disk, ""), "a.b/c=x nvidia.com/gpu=GPU-a,MIG-b,MIG-c");
    let mut devices = start(&disk, "").unwrap();
    let (plain, gpu) = (
        &devices.offers["a.b/c"].devices[0],
        &devices.offers[RESOURCE].devices[0],
    );
    assert_eq!(plain.variables[0].1, "new");
    assert!(gpu.for_engine.needs_cdi && !plain.for_engine.needs_cdi);
    assert_eq!(gpu.for_engine.cdi_name.as_deref(), Some("nvidia.com/gpu=0"));
    assign(&mut devices, &pod("p", 2), &[]);
    assert_eq!(visible(&devices, &pod("p", 2)), ["GPU-a,MIG-b"; 2]);
}

#[test]
fn the_entry_all_is_one_device_if_there_is_no_other() {
    let wsl =
        "{kind: nvidia.com/gpu, devices: [{name: all, containerEdits: {deviceNodes: [{path: /dev/dxg}]}}]}";
    let devices = start(&machine(&[("/etc/cdi/nvidia.yaml", wsl)]), "").unwrap();
    let names = devices.offers[RESOURCE]
        .devices
        .iter()
        .map(|gpu| gpu.for_engine.cdi_name.as_deref());
    assert!(names.eq([Some("nvidia.com/gpu=all")]));
}

#[test]
fn gpus_are_hidden_only_where_the_operator_has_named_them() {
    let check = |options, pod: &Pod| visible(&start(&machine(&DRIVER), options).unwrap(), pod);
    assert_eq!(check("", &pod("p", 0)), ["unset"; 2]);
    assert_eq!(check("nvidia.com/gpu=0", &pod("p", 1)), ["unset"; 2]);
    assert_eq!(check("nvidia.com/gpu=2", &pod("p", 0)), ["", "void"]);
    let privileged = json!({"containers": [{"securityContext": {"privileged": true}}]});
    assert_eq!(check("nvidia.com/gpu=2", &pod_of("p", &privileged)), ["unset"; 2]);
}

#[test]
fn a_device_is_taken_until_its_pod_has_ended_even_if_the_next_agent_has_another_name_for_it() {
    let disk = machine(&[(FIRST, "GPU UUID: GPU-??"), DRIVER[2]]);
    let mut devices = start(&disk, "").unwrap();
    assert_eq!(assign(&mut devices, &pod("a", 1), &[]).unwrap(), "0");
    devices.assignments.save(&disk, Path::new("/data")).unwrap();
    assert!(
        start(&disk, "nvidia.com/gpu=1,")
            .unwrap()
            .is_lacking(&pod("a", 1))
    );

    disk.write_atomically(Path::new(FIRST), DRIVER[0].1.as_bytes())
        .unwrap();
    let mut devices = start(&disk, "").unwrap();
    assert_eq!(visible(&devices, &pod("a", 1)), ["GPU-a"; 2]);
    assert_eq!(assign(&mut devices, &pod("b", 2), &["a"]), None);
    assert!(visible(&devices, &pod("b", 2))[0].starts_with("waiting"));
    assert_eq!(assign(&mut devices, &pod("b", 2), &[]).unwrap(), "GPU-a,1");
}

#[test]
fn only_the_devices_of_init_containers_are_reused() {
    let mut sidecar = container("b", 1);
    sidecar["restartPolicy"] = json!("Always");
    let spec = json!({
        "initContainers": [container("a", 2), sidecar, container("c", 3)],
        "containers": [container("d", 1), container("e", 0), container("f", 1)],
    });
    let pod = pod_of("p", &spec);
    let expected = [("a", 0..2), ("b", 0..1), ("c", 1..4), ("d", 1..2), ("f", 2..3)];
    assert_eq!(assignment::positions(&pod, RESOURCE), expected.into());
    let mut devices = start(&machine(&[]), "nvidia.com/gpu=5").unwrap();
    assert_eq!(assign(&mut devices, &pod, &[]).unwrap(), "0,1,2,3");
}

#[test]
fn devices_that_are_gone_hold_up_only_their_pods() {
    let (disk, options) = (
        machine(&[("/dev/x", ""), ("/dev/y", "")]),
        "a.b/c=/dev/x,/dev/y nvidia.com/gpu=1",
    );
    let mut devices = start(&disk, options).unwrap();
    assign(&mut devices, &pod("a", 1), &[]);
    devices.assignments.save(&disk, Path::new("/data")).unwrap();
    disk.remove(Path::new("/dev/x")).unwrap();
    assert_eq!(offered(&disk, options), "a.b/c=/dev/y nvidia.com/gpu=0");
    assert!(visible(&start(&disk, "").unwrap(), &pod("a", 1))[0].contains("no longer offers"));
}
