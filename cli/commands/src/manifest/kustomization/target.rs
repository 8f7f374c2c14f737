//! The `target` of a patch: which resources it chooses.

use super::pattern::Pattern;
use super::resource::Resource;
use super::{Unsupported, fields};
use anyhow::{Context as _, Result};
use bosun_proto::selector::LabelSelector;
use serde_json::Value;
use std::collections::BTreeMap;

/// Chooses resources. A field that is left out matches all of them.
pub(super) struct Target {
    group: Pattern,
    version: Pattern,
    kind: Pattern,
    name: Pattern,
    namespace: Pattern,
    labels: LabelSelector,
    annotations: LabelSelector,
}

impl Target {
    pub(super) fn read(target: &Value) -> Result<Self> {
        let known = [
            "group",
            "version",
            "kind",
            "name",
            "namespace",
            "labelSelector",
            "annotationSelector",
        ];
        fields::object(target, "target", &known)?;
        let text = |field: &str| fields::text(&target[field], &format!("target.{field}"));
        let pattern = |field: &str| {
            let text = text(field)?;
            Pattern::read(if text.is_empty() { ".*" } else { &text })
                .with_context(|| format!("target.{field}"))
        };
        let selector = |field: &str| -> Result<LabelSelector> {
            let selector = text(field)?.parse::<LabelSelector>();
            Ok(selector.map_err(|error| Unsupported(format!("target.{field}: {error}")))?)
        };
        Ok(Self {
            group: pattern("group")?,
            version: pattern("version")?,
            kind: pattern("kind")?,
            name: pattern("name")?,
            namespace: pattern("namespace")?,
            labels: selector("labelSelector")?,
            annotations: selector("annotationSelector")?,
        })
    }

    /// The original and the current name and namespace count, but not those of the layers in between.
    pub(super) fn matches(&self, resource: &Resource) -> bool {
        let pairs = |field: &str| -> BTreeMap<String, String> {
            let pairs = resource.document.json["metadata"][field]
                .as_object()
                .into_iter()
                .flatten();
            let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            pairs.map(|(name, value)| (name.clone(), text(value))).collect()
        };
        let (group, version) = resource.group_version();
        let ids = [resource.original_id(), resource.id()];
        self.group.matches(group)
            && self.version.matches(version)
            && self.kind.matches(resource.kind())
            && ids.iter().any(|id| self.name.matches(&id.name))
            && ids.iter().any(|id| self.namespace.matches(&id.namespace))
            && self.labels.matches(&pairs("labels"))
            && self.annotations.matches(&pairs("annotations"))
    }
}
