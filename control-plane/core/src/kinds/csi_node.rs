//! CSINodes: the CSI drivers that have registered on a node. Source of the rules: Kubernetes.

use std::collections::BTreeSet;

use bosun_proto::Resource;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::{CsiNode, CsiNodeDriver};

use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// Source: the CSI specification.
const NODE_ID_BYTES_MAX: usize = 256;

impl Rules for CsiNode {
    fn prepare_create(&mut self, _now: Time) {
        self.status = None;
    }

    fn validate(&self) -> Vec<FieldError> {
        let mut seen = BTreeSet::new();
        Check::collect(|check| {
            check.each("spec.drivers", drivers(self), |check, driver| {
                check_driver(check, driver);
                if !seen.insert(driver.name.clone()) {
                    check.duplicate("name", "an earlier driver has the same name");
                }
            });
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.each("spec.drivers", drivers(self), |check, new| {
                if let Some(old) = driver(old, &new.name) {
                    check.unchanged("", old, new, "remove the driver, and add it again");
                }
            });
        })
    }

    const COLUMNS: &'static [Column] = &[Column::new("Drivers"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            drivers(self).len().to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

fn check_driver(check: &mut Check, driver: &CsiNodeDriver) {
    check.required_text("name", &driver.name, names::csi_driver, "name the driver");
    if driver.node_id.is_empty() {
        check.required("nodeID", "say what the storage calls the node");
    } else if driver.node_id.len() > NODE_ID_BYTES_MAX {
        check.invalid("nodeID", format!("use at most {NODE_ID_BYTES_MAX} bytes"));
    }
    check.each("topologyKeys", &driver.topology_keys, |check, key| {
        check.text("", names::qualified_name(key));
    });
    if let Some(count) = volumes_max(driver) {
        check.not_negative("allocatable.count", count);
    }
}

/// All drivers of the node.
pub fn drivers(node: &CsiNode) -> &[CsiNodeDriver] {
    node.spec.as_ref().map_or(&[], |spec| &spec.drivers)
}

/// The driver of this name, if it is registered.
pub fn driver<'a>(node: &'a CsiNode, name: &str) -> Option<&'a CsiNodeDriver> {
    drivers(node).iter().find(|driver| driver.name == name)
}

/// How many volumes of the driver its node can use at once; `None` without a limit.
pub fn volumes_max(driver: &CsiNodeDriver) -> Option<i32> {
    driver.allocatable.as_ref()?.count
}
