//! What the local Docker knows of a service's image.

use super::docker::Reader;
use super::fields::digest;
use serde::Deserialize;
use serde_json::{Value, json};
use std::io::Read;

/// The image of a service.
#[derive(Clone, Default)]
pub(in crate::verbs) struct Image {
    /// What pods call it.
    pub(in crate::verbs) name: String,
    /// Its id in the local Docker. Empty if Docker lacks it.
    pub(in crate::verbs) id: String,
    /// No registry has it, so it is loaded into the cluster, and its name follows its content.
    pub(in crate::verbs) is_own: bool,
    pub(super) check: HealthCheck,
    /// The paths of its `VOLUME`s.
    pub(super) volumes: Vec<String>,
}

/// The `HEALTHCHECK` of an image. Times are in nanoseconds, and 0 if it has none.
#[derive(Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct HealthCheck {
    pub(super) test: Vec<String>,
    pub(super) interval: u64,
    pub(super) timeout: u64,
    pub(super) retries: Option<u32>,
}

impl Image {
    /// `found` is what `docker image inspect` says of the image with this name.
    pub(super) fn of(project: &str, name: &str, is_built: bool, found: &Value) -> Self {
        let mut config = found["Config"].clone();
        let is_own = !found.is_null() && (is_built || found["RepoDigests"][0].is_null());
        // The id and these fields differ between services, and between builds that change nothing.
        if let Some(config) = config.as_object_mut() {
            config.retain(|key, _| !["Labels", "Image", "Hostname"].contains(&key.as_str()));
        }
        Self {
            name: if is_own {
                format!("{project}:{}", digest(&json!([found["RootFS"], config])))
            } else {
                name.to_owned()
            },
            id: found["Id"].as_str().unwrap_or_default().to_owned(),
            is_own,
            check: HealthCheck::deserialize(&config["Healthcheck"]).unwrap_or_default(),
            volumes: config["Volumes"]
                .as_object()
                .into_iter()
                .flat_map(|paths| paths.keys().cloned())
                .collect(),
        }
    }

    /// The number of a name in the image's /etc/passwd or /etc/group.
    pub(super) fn account(&self, file: &str, name: &str) -> Option<u32> {
        let reader = Reader::of(&self.id, "").ok()?;
        let archive = reader.archive(file).output().ok()?.stdout;
        let mut text = String::new();
        tar::Archive::new(&archive[..])
            .entries()
            .ok()?
            .next()?
            .ok()?
            .read_to_string(&mut text)
            .ok()?;
        text.lines().find_map(|line| {
            line.strip_prefix(name)?
                .strip_prefix(':')?
                .split(':')
                .nth(1)?
                .parse()
                .ok()
        })
    }
}
