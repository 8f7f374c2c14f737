//! Invitations: defaults, checks, columns. Whom one lets in is decided in [`crate::access`].

use bosun_proto::Resource;
use bosun_proto::access_v1::Invitation;
use bosun_proto::scalars::Time;

use super::{Column, Rules, age, wrong_time};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// How long an invitation is valid by default: one day.
const EXPIRATION_SECONDS: i64 = 24 * 3_600;
/// The longest time that one may be valid: a year. For a longer time, nobody remembers who has the secret.
const EXPIRATION_SECONDS_MAX: i64 = 365 * 24 * 3_600;

impl Rules for Invitation {
    /// A DNS label, because the text that people pass on separates its parts by dots.
    fn name_problem(name: &str) -> Option<String> {
        names::dns_label(name)
    }

    fn fill_defaults(&mut self) {
        if self.expiration_seconds == 0 {
            self.expiration_seconds = EXPIRATION_SECONDS;
        }
    }

    fn prepare_create(&mut self, _now: Time) {
        self.used_by.clear();
    }

    fn keep_stored(&mut self, stored: &Self) {
        self.used_by.clone_from(&stored.used_by);
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            let missing = "give the SHA-256 hash of a random secret; `bosun invite` does this";
            check.required_text("secretHash", &self.secret_hash, names::sha256, missing);
            check.in_range(
                "expirationSeconds",
                self.expiration_seconds,
                1,
                EXPIRATION_SECONDS_MAX,
            );
            if !self.user.is_empty() {
                check.text("user", names::dns_subdomain(&self.user));
            }
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            let way_out = "delete the Invitation, and create another one";
            check.unchanged("user", &old.user, &self.user, way_out);
            check.unchanged("secretHash", &old.secret_hash, &self.secret_hash, way_out);
            let (before, after) = (old.expiration_seconds, self.expiration_seconds);
            check.unchanged("expirationSeconds", &before, &after, way_out);
            check.unchanged("singleUse", &old.single_use, &self.single_use, way_out);
        })
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("For"),
        Column::new("Keys"),
        Column::new("Valid"),
        Column::new("Age"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let invited = if self.user.is_empty() {
            "nodes".to_owned()
        } else {
            format!("user/{}", self.user)
        };
        vec![
            invited,
            if self.single_use { "one" } else { "any" }.to_owned(),
            valid(self, now),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// The cell that says how long it is still valid, or why it is not.
fn valid(invitation: &Invitation, now: Time) -> String {
    if !invitation.used_by.is_empty() {
        return "used".to_owned();
    }
    let end = expires_at(invitation, now);
    if end > now {
        age::duration(end.millis_since(now).div_euclid(1_000))
    } else {
        "expired".to_owned()
    }
}

/// From when on it lets nobody in. That is long ago if it was made while the clock of a leader was far ahead. Otherwise it
/// would be valid for months longer than its author wanted.
pub fn expires_at(invitation: &Invitation, now: Time) -> Time {
    let created = invitation.metadata().creation_timestamp;
    let created = created.filter(|created| !wrong_time::is_wrong(*created, now));
    created
        .unwrap_or_default()
        .plus_seconds(invitation.expiration_seconds)
}
