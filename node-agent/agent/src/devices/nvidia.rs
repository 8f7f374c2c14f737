//! What is special about NVIDIA's GPUs: how the driver lists them, and the variables that select them.

use std::path::Path;

use bosun_host::Disk;
use bosun_runtime::linux::proc::read_proc;

use super::Device;

/// The name that NVIDIA's device plugin and CDI specifications use.
pub(super) const RESOURCE: &str = "nvidia.com/gpu";
/// Has a directory for each GPU, named after its PCI address.
const GPUS: &str = "/proc/driver/nvidia/gpus";

/// The GPUs of a CDI specification, which also knows MIG instances, or else those of the driver. Each is named by its UUID if that
/// is known, since indexes can change.
pub(super) fn gpus(disk: &dyn Disk, mut gpus: Vec<Device>) -> Vec<Device> {
    let uuids = uuids(disk);
    if gpus.is_empty() {
        gpus.extend((0..uuids.len()).map(|index| Device::named(index.to_string())));
    }
    for gpu in &mut gpus {
        // Some specifications say gpu0 and mig0:1.
        let index = gpu
            .name
            .trim_start_matches("gpu")
            .trim_start_matches("mig")
            .to_owned();
        let of_driver = index
            .parse()
            .ok()
            .and_then(|index: usize| uuids.get(index)?.clone());
        gpu.aliases.extend([gpu.name.clone(), index.clone()]);
        let of_specification = gpu.aliases.iter().find(|name| is_uuid(name)).cloned();
        gpu.name = of_specification.or(of_driver).unwrap_or(index);
        // They turn NVIDIA's runtime off, which is right only where the engine applies the whole specification.
        gpu.variables.clear();
    }
    gpus
}

/// The UUIDs in the order of PCI addresses. The driver prints question marks for a GPU that it has not initialized yet.
fn uuids(disk: &dyn Disk) -> Vec<Option<String>> {
    let addresses = disk.list(Path::new(GPUS)).unwrap_or_default();
    addresses
        .iter()
        .map(|address| read_proc(disk, &format!("{GPUS}/{address}/information")).unwrap_or_default())
        .filter(|information| field(information, "GPU Excluded:") != Some("Yes"))
        .map(|information| {
            field(&information, "GPU UUID:")
                .filter(|uuid| is_uuid(uuid))
                .map(str::to_owned)
        })
        .collect()
}

fn field<'a>(information: &'a str, label: &str) -> Option<&'a str> {
    information
        .lines()
        .find_map(|line| line.strip_prefix(label))
        .map(str::trim)
}

pub(super) fn is_uuid(name: &str) -> bool {
    (name.starts_with("GPU-") || name.starts_with("MIG-")) && !name.contains('?')
}

/// The variables that limit a container to the GPUs in a list with commas, which may be empty.
pub(super) fn variables(list: &str, has_images: bool) -> Vec<(String, String)> {
    let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    if has_images {
        // CUDA's images say "all". CUDA's own variable would be wrong here, since a container counts its GPUs from 0.
        vec![variable(
            "NVIDIA_VISIBLE_DEVICES",
            if list.is_empty() { "void" } else { list },
        )]
    } else {
        // By default, CUDA gives the index 0 to the fastest GPU.
        vec![
            variable("CUDA_VISIBLE_DEVICES", list),
            variable("CUDA_DEVICE_ORDER", "PCI_BUS_ID"),
        ]
    }
}
