//! Roles: checks and columns.

use bosun_proto::rbac_v1::Role;
use bosun_proto::scalars::Time;
use bosun_proto::{Kind, Resource};

use super::{Column, Rules, policy_rules};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

impl Rules for Role {
    fn name_problem(name: &str) -> Option<String> {
        names::path_segment(name)
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| policy_rules::check(check, Kind::Role, &self.rules))
    }

    const COLUMNS: &'static [Column] = policy_rules::COLUMNS;

    fn cells(&self, _now: Time) -> Vec<String> {
        policy_rules::cells(self.metadata())
    }
}
