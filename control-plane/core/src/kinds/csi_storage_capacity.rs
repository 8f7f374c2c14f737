//! CSIStorageCapacities. They are stored for the drivers that write them; the scheduler does not read them.

use bosun_proto::Resource;
use bosun_proto::scalars::Time;
use bosun_proto::storage_v1::CsiStorageCapacity;

use super::selector::check_label_selector;
use super::{Column, Rules, policy_rules};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

impl Rules for CsiStorageCapacity {
    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.text("storageClassName", names::dns_subdomain(&self.storage_class_name));
            if let Some(selector) = &self.node_topology {
                check.at("nodeTopology", |check| check_label_selector(check, selector));
            }
            if let Some(capacity) = &self.capacity {
                check.amount("capacity", capacity);
            }
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let way_out = "create another CSIStorageCapacity";
        Check::collect(|check| {
            check.unchanged("nodeTopology", &old.node_topology, &self.node_topology, way_out);
            check.unchanged(
                "storageClassName",
                &old.storage_class_name,
                &self.storage_class_name,
                way_out,
            );
        })
    }

    fn warnings(&self) -> Vec<String> {
        vec!["capacity is ignored: pods are not placed by the driver's free space".into()]
    }

    const COLUMNS: &'static [Column] = policy_rules::COLUMNS;

    fn cells(&self, _now: Time) -> Vec<String> {
        policy_rules::cells(self.metadata())
    }
}
