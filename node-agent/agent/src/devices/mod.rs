//! The devices of a node, and which pod has which (docs/reference/node-resources.md). The scheduler only counts devices; the agent chooses them.
//!
//! [`option`] reads `--resource`, [`discovery`] adds the devices of the machine, [`assignment`] gives devices to pods, and [`grant`]
//! says what a container needs to use its devices.

mod assignment;
mod cdi;
mod discovery;
mod grant;
mod nvidia;
mod option;

#[cfg(test)]
mod devices_tests;

use std::collections::BTreeMap;

use bosun_runtime::ContainerDevice;

pub(crate) use self::assignment::Assignments;
pub(crate) use self::discovery::discover;
pub use self::option::ResourceOption;

/// The most devices of one resource. The names of all of them have to fit into one environment variable.
const DEVICES_MAX: usize = 1_024;

/// The devices of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Devices {
    /// By the name of the resource.
    offers: BTreeMap<String, Offer>,
    pub(crate) assignments: Assignments,
    /// Why the latest assignment could not be saved.
    pub(crate) save_error: Option<String>,
}

impl Devices {
    /// How many devices each resource has.
    pub(crate) fn counts(&self) -> impl Iterator<Item = (&String, usize)> {
        self.offers
            .iter()
            .map(|(resource, offer)| (resource, offer.devices.len()))
    }
}

/// The devices of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Offer {
    devices: Vec<Device>,
    /// The operator has named the resource, so containers have to request it. A resource that was only discovered stays visible
    /// to all containers, because manifests from before discovery use GPUs without a request.
    needs_request: bool,
}

impl Offer {
    fn find(&self, name: &str) -> Option<&Device> {
        self.devices.iter().find(|device| device.is_called(name))
    }
}

/// Something that one container at a time may use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Device {
    /// The name that containers are told.
    name: String,
    /// Its other names. A GPU has an index and a UUID, and the previous agent may have known only the index.
    aliases: Vec<String>,
    /// The environment variables from its CDI specification.
    variables: Vec<(String, String)>,
    for_engine: ContainerDevice,
}

impl Device {
    fn named(name: String) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    fn is_called(&self, name: &str) -> bool {
        self.name == name || self.aliases.iter().any(|alias| alias == name)
    }
}
