//! The syntax of `--resource`.

use std::fmt;
use std::str::FromStr;

use super::DEVICES_MAX;
use crate::dns_name::is_dns_subdomain;

/// The longest name of a resource after its domain, in bytes. Source: Kubernetes.
const NAME_BYTES_MAX: usize = 63;

/// `NAME=COUNT` or `NAME=DEVICE,DEVICE`, with a valid name and a limited number of devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceOption {
    pub(super) resource: String,
    pub(super) selection: Selection,
}

/// Which devices a resource has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Count(usize),
    Names(Vec<String>),
}

impl FromStr for ResourceOption {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (resource, value) = text
            .split_once('=')
            .filter(|(_, value)| !value.is_empty())
            .ok_or("write NAME=COUNT or NAME=DEVICE,DEVICE, for example nvidia.com/gpu=2")?;
        check_resource(resource)?;
        let too_many = || format!("a resource has at most {DEVICES_MAX} devices");
        // Also what looks like a quantity, so that 1.5 or 4Gi does not become one device of that name.
        let is_count = value.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first))
            && !value.contains([',', ':']);
        let selection = if is_count {
            let count = value.parse().map_err(|_| {
                format!("{value:?} is not a count; give a whole number, or add a comma if it is the name of one device")
            })?;
            if count > DEVICES_MAX {
                return Err(too_many());
            }
            Selection::Count(count)
        } else {
            let names = value.strip_suffix(',').unwrap_or(value).split(',');
            let names: Vec<String> = names.map(|name| name.trim().to_owned()).collect();
            if names.len() > DEVICES_MAX {
                return Err(too_many());
            }
            names.iter().try_for_each(|name| check_device(name))?;
            Selection::Names(names)
        };
        Ok(Self {
            resource: resource.to_owned(),
            selection,
        })
    }
}

impl fmt::Display for ResourceOption {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.selection {
            Selection::Count(count) => write!(formatter, "{}={count}", self.resource),
            Selection::Names(names) => write!(formatter, "{}={},", self.resource, names.join(",")),
        }
    }
}

/// Checks the name of an extended resource.
pub(super) fn check_resource(resource: &str) -> Result<(), String> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    let is_valid = resource.split_once('/').is_some_and(|(domain, name)| {
        is_dns_subdomain(domain)
            && !domain.ends_with("kubernetes.io")
            && name.len() <= NAME_BYTES_MAX
            && name.starts_with(is_plain)
            && name.ends_with(is_plain)
            && name
                .chars()
                .all(|letter| is_plain(letter) || "-_.".contains(letter))
    });
    if is_valid {
        return Ok(());
    }
    Err(format!(
        "{resource:?} is not the name of an extended resource; write DOMAIN/NAME, as in example.com/dongle, with a domain other \
         than kubernetes.io"
    ))
}

/// Checks that the name of a device can be an item of a list with commas.
pub(super) fn check_device(name: &str) -> Result<(), String> {
    if name == "all" {
        return Err("\"all\" is not one device; give the count of the devices, or their names".to_owned());
    }
    if name.is_empty()
        || name
            .contains(|letter: char| letter.is_whitespace() || letter.is_control() || ",=".contains(letter))
    {
        return Err(format!(
            "{name:?} is not the name of a device; give a name or a path without spaces, ',' and '='"
        ));
    }
    Ok(())
}
