//! RuntimeClasses: checks and columns. `admission/runtime_class.rs` applies them to pods.

use bosun_proto::Resource;
use bosun_proto::k8s::node::v1::RuntimeClass;
use bosun_proto::scalars::Time;

use super::pod::validation::{check_amounts, check_toleration};
use super::{Column, Rules, age, metadata, resource_names};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The handlers that stand for an ordinary container. Nodes have no sandbox.
pub(crate) const HANDLERS: [&str; 2] = ["runc", "crun"];

impl Rules for RuntimeClass {
    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.required_text(
                "handler",
                &self.handler,
                names::dns_label,
                "name a runtime, such as runc",
            );
            if let Some(overhead) = &self.overhead {
                check_amounts(check, "overhead.podFixed", &overhead.pod_fixed);
                for name in overhead.pod_fixed.keys() {
                    check.text(
                        &format!("overhead.podFixed[{name}]"),
                        resource_names::misused_prefix(name),
                    );
                }
            }
            let Some(scheduling) = &self.scheduling else {
                return;
            };
            metadata::check_labels(check, "scheduling.nodeSelector", &scheduling.node_selector);
            let mut seen = std::collections::BTreeSet::new();
            check.each("scheduling.tolerations", &scheduling.tolerations, |check, it| {
                check_toleration(check, it);
                if !seen.insert([&it.key, &it.operator, &it.value, &it.effect].map(String::clone)) {
                    check.duplicate("", "an earlier toleration is for the same taints");
                }
            });
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        let way_out = "delete the RuntimeClass and recreate it";
        Check::collect(|check| check.unchanged("handler", &old.handler, &self.handler, way_out))
    }

    fn warnings(&self) -> Vec<String> {
        let warning = || {
            format!(
                "handler: pods of this class will not start, because nodes have only {}",
                HANDLERS.join(" and ")
            )
        };
        Vec::from_iter((!HANDLERS.contains(&self.handler.as_str())).then(warning))
    }

    const COLUMNS: &'static [Column] = &[Column::new("Handler"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            self.handler.clone(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}
