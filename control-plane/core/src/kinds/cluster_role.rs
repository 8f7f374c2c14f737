//! ClusterRoles: checks and columns.

use bosun_proto::rbac_v1::ClusterRole;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};

use super::selector::check_label_selector;
use super::{Column, Rules, policy_rules};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

impl Rules for ClusterRole {
    fn name_problem(name: &str) -> Option<String> {
        names::path_segment(name)
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            policy_rules::check(check, Kind::ClusterRole, &self.rules);
            if let Some(aggregation) = &self.aggregation_rule {
                let field = "aggregationRule.clusterRoleSelectors";
                let selectors = &aggregation.cluster_role_selectors;
                if selectors.is_empty() {
                    check.required(
                        field,
                        "say which ClusterRoles to include, or leave aggregationRule out",
                    );
                }
                check.each(field, selectors, check_label_selector);
            }
        })
    }

    const COLUMNS: &'static [Column] = policy_rules::COLUMNS;

    fn cells(&self, _now: Time) -> Vec<String> {
        policy_rules::cells(self.metadata())
    }
}
