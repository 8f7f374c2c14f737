//! Decides at the agent's start which devices the node offers: those of the machine, overridden by `--resource`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bosun_host::Disk;
use bosun_runtime::DeviceFile;

use super::option::Selection;
use super::{Assignments, Device, Devices, Offer, ResourceOption, cdi, nvidia};
use crate::error::AgentError;

/// The file in the data directory with the latest options for which all devices were there.
const ACCEPTED: &str = "resources";

/// The devices of the node, with the assignments that the previous agent saved in `directory`.
pub(crate) fn discover(
    disk: &dyn Disk,
    options: &[ResourceOption],
    directory: &Path,
) -> Result<Devices, AgentError> {
    let refuse = |problem| AgentError::Setting {
        field: "--resource",
        problem,
    };
    let mut missing = Vec::new();
    let offers = offers(disk, options, &mut missing).map_err(refuse)?;
    check_missing(disk, options, &missing, &directory.join(ACCEPTED)).map_err(refuse)?;
    for (resource, offer) in &offers {
        tracing::info!(resource, count = offer.devices.len(), "offering devices");
    }
    Ok(Devices {
        offers,
        assignments: Assignments::load(disk, directory)?,
        save_error: None,
    })
}

/// With new options, a missing device is a mistake. With options that have worked before, the device has failed, which must not
/// keep the node from running its other pods.
fn check_missing(
    disk: &dyn Disk,
    options: &[ResourceOption],
    missing: &[String],
    accepted: &Path,
) -> Result<(), String> {
    let text = options
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("\n");
    if disk.read(accepted).unwrap_or_default() == text.as_bytes() {
        for problem in missing {
            tracing::warn!(problem, "a device of --resource is gone; offering the others");
        }
    } else if let Some(problem) = missing.first() {
        return Err(problem.clone());
    } else if let Err(error) = disk.write_atomically(accepted, text.as_bytes()) {
        tracing::warn!(path = %accepted.display(), %error, "cannot save --resource; the next start needs all devices");
    }
    Ok(())
}

/// Adds a message to `missing` for each device of the options that the machine lacks.
fn offers(
    disk: &dyn Disk,
    options: &[ResourceOption],
    missing: &mut Vec<String>,
) -> Result<BTreeMap<String, Offer>, String> {
    let mut found = cdi::devices(disk);
    let gpus = nvidia::gpus(disk, found.remove(nvidia::RESOURCE).unwrap_or_default());
    // Kinds such as management.nvidia.com/gpu describe the same GPUs again.
    found.retain(|kind, _| !kind.contains(nvidia::RESOURCE));
    found.insert(nvidia::RESOURCE.to_owned(), gpus);
    let offer = |(resource, devices)| {
        (
            resource,
            Offer {
                devices,
                needs_request: false,
            },
        )
    };
    let mut offers: BTreeMap<String, Offer> = found.into_iter().map(offer).collect();
    let mut listed = BTreeSet::new();
    for ResourceOption { resource, selection } in options {
        let offer = offers.entry(resource.clone()).or_default();
        if offer.needs_request {
            return Err(format!(
                "{resource} is given twice; list all its devices in one option"
            ));
        }
        let mut devices = Vec::new();
        for selected in select(disk, offer, selection) {
            match selected {
                Ok(device) => devices.push(device),
                Err(problem) => missing.push(format!("{resource}: {problem}")),
            }
        }
        for Device { name, .. } in &devices {
            // A path means the same device in every resource.
            let scope = (!name.starts_with('/')).then_some(resource);
            if !listed.insert((scope, name.clone())) {
                return Err(format!(
                    "{resource}: the device {name} is listed twice; list it once"
                ));
            }
        }
        *offer = Offer {
            devices,
            needs_request: true,
        };
    }
    for gpu in offers
        .get_mut(nvidia::RESOURCE)
        .into_iter()
        .flat_map(|offer| &mut offer.devices)
    {
        if gpu.name.starts_with('/') {
            return Err(format!(
                "{}: CUDA cannot select the GPU {} by its path; give its index or UUID",
                nvidia::RESOURCE,
                gpu.name
            ));
        }
        gpu.for_engine.nvidia_id = Some(gpu.name.clone());
    }
    offers.retain(|_, offer| !offer.devices.is_empty());
    Ok(offers)
}

/// Selects from the devices that were found. Without any, the option defines the devices.
fn select(disk: &dyn Disk, found: &Offer, selection: &Selection) -> Vec<Result<Device, String>> {
    let names: Vec<&str> = found.devices.iter().map(|device| device.name.as_str()).collect();
    let lacks = || {
        format!(
            "this machine has only the devices {}; list some of them, or give a count up to {}",
            names.join(","),
            names.len()
        )
    };
    // After a boot, NVIDIA's driver may not know the UUIDs yet.
    let lacks_uuids = !names.iter().all(|name| nvidia::is_uuid(name));
    let by_index = |index: usize| match found.devices.get(index) {
        Some(device) => Ok(device.clone()),
        None if names.is_empty() => Ok(Device::named(index.to_string())),
        None => Err(lacks()),
    };
    let by_name = |name: &String| match found.find(name) {
        Some(device) => Ok(device.clone()),
        None if names.is_empty() || (lacks_uuids && nvidia::is_uuid(name)) => define(disk, name),
        None => Err(lacks()),
    };
    match selection {
        Selection::Count(count) => (0..*count).map(by_index).collect(),
        Selection::Names(listed) => listed.iter().map(by_name).collect(),
    }
}

fn define(disk: &dyn Disk, name: &str) -> Result<Device, String> {
    let mut device = Device::named(name.to_owned());
    if name.starts_with('/') {
        // Opening a device can have effects, such as the reset of a board at a serial port.
        let path = Path::new(name);
        let directory = path.parent().unwrap_or(path);
        let files = disk.list(directory).unwrap_or_default();
        if !files.iter().any(|file| directory.join(file) == path) {
            return Err(format!(
                "cannot find {name}; attach the device, or take it off the list"
            ));
        }
        device.for_engine.files.push(DeviceFile::at(name));
    }
    Ok(device)
}
