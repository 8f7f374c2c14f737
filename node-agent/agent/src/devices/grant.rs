//! What a container gets so that it uses its own devices and no others.

use std::collections::BTreeMap;

use bosun_proto::Resource as _;
use bosun_proto::core_v1::{Container, Pod};
use bosun_runtime::ContainerDevice;

use super::assignment::positions;
use super::{Device, Devices, nvidia};

/// The part of a container's spec that follows from its devices.
#[derive(Debug, Default)]
pub(crate) struct Grant {
    /// They replace variables of the manifest, which cannot know the devices.
    pub(crate) variables: BTreeMap<String, String>,
    /// Empty for host processes, which see all files of the node.
    pub(crate) for_engine: Vec<ContainerDevice>,
}

impl Devices {
    /// What a container gets, or why it has to wait.
    pub(crate) fn grant(&self, pod: &Pod, container: &Container, has_images: bool) -> Result<Grant, String> {
        let mut assigned = self.assignments.resources(&pod.metadata().uid);
        if let Some(resource) = assigned.find(|resource| !self.offers.contains_key(*resource)) {
            return Err(format!(
                "the node no longer offers {resource}; restart its agent when the devices are back, or recreate the pod"
            ));
        }
        let mut grant = Grant::default();
        for (resource, offer) in &self.offers {
            let range = positions(pod, resource)
                .remove(container.name.as_str())
                .unwrap_or_default();
            let names = self
                .assignments
                .of(&pod.metadata().uid, resource)
                .get(range.clone());
            let names = names.ok_or_else(|| {
                self.save_error.clone().unwrap_or_else(|| {
                    format!(
                        "waiting for free devices: the container requests {} of the node's {} {resource}",
                        range.len(),
                        offer.devices.len()
                    )
                })
            })?;
            let devices = names.iter().map(|name| {
                offer.find(name).ok_or_else(|| {
                    format!("the node no longer offers the pod's device {resource}={name}; recreate the pod")
                })
            });
            let devices: Vec<&Device> = devices.collect::<Result<_, _>>()?;
            let list = devices
                .iter()
                .map(|device| device.name.as_str())
                .collect::<Vec<_>>()
                .join(",");
            let hides = offer.needs_request && !is_privileged(container);
            if resource == nvidia::RESOURCE && (hides || !devices.is_empty()) {
                grant.variables.extend(nvidia::variables(&list, has_images));
            }
            if !devices.is_empty() {
                grant.variables.insert(variable_name(resource), list);
            }
            for device in devices {
                grant.variables.extend(device.variables.iter().cloned());
                if has_images && device.for_engine != ContainerDevice::default() {
                    grant.for_engine.push(device.for_engine.clone());
                }
            }
        }
        Ok(grant)
    }
}

/// Such a container can open every device anyway. Programs that monitor GPUs need that.
fn is_privileged(container: &Container) -> bool {
    container
        .security_context
        .as_ref()
        .is_some_and(|context| context.privileged == Some(true))
}

fn variable_name(resource: &str) -> String {
    let name = resource.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    format!("BOSUN_DEVICES_{}", name.to_ascii_uppercase())
}
