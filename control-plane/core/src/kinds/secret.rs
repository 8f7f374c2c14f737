//! Secrets: defaults, checks, columns. No message repeats a value.

use bosun_proto::Resource;
use bosun_proto::core_v1::Secret;
use bosun_proto::scalars::Time;
use serde::de::IgnoredAny;

use super::config_map::{check_entries, check_immutable, check_size};
use super::{Column, Rules, age};
use crate::field_error::FieldError;
use crate::validation::check::Check;

const DEFAULT_TYPE: &str = "Opaque";
/// The type of token Secrets.
pub(crate) const ACCOUNT_TOKEN: &str = "kubernetes.io/service-account-token";
/// The entry of a token Secret that has the token.
pub(crate) const TOKEN_KEY: &str = "token";
/// Names the ServiceAccount of a token Secret.
pub(crate) const ACCOUNT_ANNOTATION: &str = "kubernetes.io/service-account.name";

impl Rules for Secret {
    fn fill_defaults(&mut self) {
        if self.r#type.is_empty() {
            self.r#type = DEFAULT_TYPE.into();
        }
        let texts = std::mem::take(&mut self.string_data);
        self.data
            .extend(texts.into_iter().map(|(key, text)| (key, text.into())));
    }

    fn validate(&self) -> Vec<FieldError> {
        Check::collect(|check| {
            check_entries(check, "data", self.data.keys());
            check_size(check, self.data.values().map(|value| value.as_ref().len()));
            check_type(check, self);
        })
    }

    fn validate_update(&self, old: &Self) -> Vec<FieldError> {
        Check::collect(|check| {
            let way_out = "delete the Secret and recreate it";
            check.unchanged("type", &old.r#type, &self.r#type, way_out);
            check_immutable(check, old.immutable, self.immutable, |check| {
                check.unchanged("data", &old.data, &self.data, "delete it and recreate it");
            });
        })
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.r#type == "kubernetes.io/tls" {
            let is_pem = |key: &&str| {
                self.data
                    .get(*key)
                    .is_none_or(|text| String::from_utf8_lossy(text).contains("-----BEGIN "))
            };
            let wrong = ["tls.crt", "tls.key"].into_iter().filter(|key| !is_pem(key));
            warnings.extend(wrong.map(|key| format!("data[{key}] has no PEM data, so programs cannot read it: check that it was encoded in base64 only once")));
        }
        warnings
    }

    const SELECTABLE_FIELDS: &'static [&'static str] = &["type"];

    fn selectable_field(&self, _path: &str) -> String {
        self.r#type.clone()
    }

    const COLUMNS: &'static [Column] = &[Column::new("Type"), Column::new("Data"), Column::new("Age")];

    fn cells(&self, now: Time) -> Vec<String> {
        vec![
            self.r#type.clone(),
            self.data.len().to_string(),
            age::since(self.metadata().creation_timestamp, now),
        ]
    }
}

/// What has to be in a Secret of a known type. Source: Kubernetes' Secret types.
fn check_type(check: &mut Check, secret: &Secret) {
    let needed: &[&str] = match secret.r#type.as_str() {
        "kubernetes.io/dockercfg" => &[".dockercfg"],
        "kubernetes.io/dockerconfigjson" => &[".dockerconfigjson"],
        "kubernetes.io/ssh-auth" => &["ssh-privatekey"],
        "kubernetes.io/tls" => &["tls.crt", "tls.key"],
        _ => &[],
    };
    for key in needed {
        match secret.data.get(*key) {
            None => check.required(&format!("data[{key}]"), "a Secret of this type has this key"),
            Some(value)
                if key.starts_with(".docker") && serde_json::from_slice::<IgnoredAny>(value).is_err() =>
            {
                check.invalid(
                    &format!("data[{key}]"),
                    "must be JSON; its content is not repeated here",
                );
            }
            Some(_) => {}
        }
    }
    if secret.r#type == "kubernetes.io/basic-auth"
        && !["username", "password"]
            .iter()
            .any(|key| secret.data.contains_key(*key))
    {
        check.required("data", "a Secret of this type has username, password or both");
    }
    let account = secret.metadata().annotations.get(ACCOUNT_ANNOTATION);
    if secret.r#type == ACCOUNT_TOKEN && account.is_none_or(String::is_empty) {
        check.required(
            &format!("metadata.annotations[{ACCOUNT_ANNOTATION}]"),
            "name the service account",
        );
    }
}
