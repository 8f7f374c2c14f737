//! Users: checks and columns. Their keys are Credentials.

use bosun_proto::Resource;
use bosun_proto::access_v1::User;
use bosun_proto::scalars::Time;

use super::{Column, Rules, age, or_none};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The most groups of a person. The roles of each one are looked up for every request.
const GROUPS_MAX: usize = 50;

impl Rules for User {
    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check.at_most("groups", &self.groups, GROUPS_MAX);
            check.each("groups", &self.groups, |check, group| {
                check.required_text("", group, group_problem, "name a group, such as developers");
            });
        })
    }

    const COLUMNS: &'static [Column] = &[Column::new("Groups"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            or_none(&self.groups.join(", ")),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// Otherwise somebody could be in `system:masters`, whose members may do everything without any role.
fn group_problem(group: &str) -> Option<String> {
    group.starts_with("system:").then(|| {
        format!(
            "{}: names that begin with system: are for groups of the system; give the user a role instead",
            names::quoted(group)
        )
    })
}
