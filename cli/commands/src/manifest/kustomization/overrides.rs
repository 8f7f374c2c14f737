//! `images` and `replicas`: changes of single values that need no patch.

use super::Unsupported;
use super::fields::{self, Kustomization};
use super::pattern::Pattern;
use super::resource::{Missing, Resource, mapping, visit};
use anyhow::{Context as _, Result, bail};
use serde_json::Value;

/// Kinds with `spec.replicas`.
const WITH_REPLICAS: [&str; 4] = ["ReplicaSet", "ReplicationController", "Deployment", "StatefulSet"];
/// Where the spec of a pod has images.
const IMAGES: [&str; 3] = [
    "containers[]/image",
    "initContainers[]/image",
    "volumes[]/image/reference",
];

/// Carries out `replicas`.
pub(super) fn set_replicas(kustomization: &Kustomization, resources: &mut [Resource]) -> Result<()> {
    for entry in kustomization.list("replicas")? {
        fields::object(entry, "replicas", &["name", "count"])?;
        let name = fields::text(&entry["name"], "replicas.name")?;
        let Some(count) = entry["count"].as_i64() else {
            bail!(Unsupported(format!(
                "replicas: {name}: count: expected a whole number"
            )));
        };
        let mut is_found = false;
        for resource in &mut *resources {
            let has_name = resource.name() == name || resource.history.ids.iter().any(|id| id.name == name);
            if has_name && WITH_REPLICAS.contains(&resource.kind()) {
                mapping(&mut resource.document.json["spec"]).insert("replicas".to_owned(), count.into());
                is_found = true;
            }
        }
        if !is_found {
            bail!("replicas: no resource with replicas is called {name:?}");
        }
    }
    Ok(())
}

/// What `images` says about one image.
struct ImageChange {
    name: Pattern,
    new_name: String,
    new_tag: String,
    digest: String,
}

/// Carries out `images`.
pub(super) fn set_images(kustomization: &Kustomization, resources: &mut [Resource]) -> Result<()> {
    for entry in kustomization
        .list("images")?
        .iter()
        .chain(kustomization.list("imageTags")?)
    {
        fields::object(entry, "images", &["name", "newName", "newTag", "digest"])?;
        let text = |field: &str| fields::text(&entry[field], &format!("images.{field}"));
        let name = text("name")?;
        // Kustomize puts the name into a longer expression without parentheses.
        if name.contains(['|', '$']) {
            bail!(Unsupported(format!(
                "images.name: {name}: Bosun knows neither | nor $ here"
            )));
        }
        let change = ImageChange {
            name: Pattern::read(&name).context("images.name")?,
            new_name: text("newName")?,
            new_tag: text("newTag")?,
            digest: text("digest")?,
        };
        for resource in resources
            .iter_mut()
            .filter(|resource| resource.kind() != "CustomResourceDefinition")
        {
            // Kustomize makes both passes. That shows if the result of the first pass matches again.
            let json = &mut resource.document.json;
            change.apply_in_containers(json);
            for pod in ["spec", "spec/template/spec"] {
                for path in IMAGES {
                    visit(json, &format!("{pod}/{path}"), Missing::Skip, &mut |image| {
                        change.apply(image);
                    });
                }
            }
        }
    }
    Ok(())
}

impl ImageChange {
    /// Changes the lists of containers at any depth.
    fn apply_in_containers(&self, value: &mut Value) {
        if let Value::Array(items) = value {
            for item in items {
                self.apply_in_containers(item);
            }
        }
        for (name, inner) in value.as_object_mut().into_iter().flatten() {
            self.apply_in_containers(inner);
            if inner.is_array() && (name == "containers" || name == "initContainers") {
                visit(inner, "image", Missing::Skip, &mut |image| self.apply(image));
            }
        }
    }

    fn apply(&self, image: &mut Value) {
        if let Some(old) = image.as_str().filter(|image| self.matches(image)) {
            *image = self.changed(old).into();
        }
    }

    /// Whether the name matches the whole image, or the image without its SHA-256 digest, its tag, or both.
    fn matches(&self, image: &str) -> bool {
        let is_tag = |text: &str| {
            text.chars()
                .all(|sign| sign.is_ascii_alphanumeric() || "_.{}-".contains(sign))
        };
        let without = |text: &str, separator: &str| {
            let split = text.rsplit_once(separator).filter(|(_, end)| is_tag(end));
            split.map_or(text, |(start, _)| start).to_owned()
        };
        let without_digest = without(image, "@sha256:");
        let forms = [
            image,
            &without(image, ":"),
            &without_digest,
            &without(&without_digest, ":"),
        ];
        forms.iter().any(|form| self.name.matches(form))
    }

    fn changed(&self, image: &str) -> String {
        let (name, tag, digest) = parts(image);
        let name = if self.new_name.is_empty() {
            name
        } else {
            &self.new_name
        };
        // Each of the two also replaces the other one.
        let (tag, digest) = if self.new_tag.is_empty() && self.digest.is_empty() {
            (tag, digest)
        } else {
            (self.new_tag.as_str(), self.digest.as_str())
        };
        let part = |sign: &str, part: &str| {
            if part.is_empty() {
                String::new()
            } else {
                format!("{sign}{part}")
            }
        };
        format!("{name}{}{}", part(":", tag), part("@", digest))
    }
}

/// Name, tag and digest of an image. A colon before the first slash belongs to the port of a registry.
fn parts(image: &str) -> (&str, &str, &str) {
    let (rest, digest) = image.split_once('@').unwrap_or((image, ""));
    let path_start = rest.find('/').unwrap_or(0);
    match rest[path_start..].split_once(':') {
        Some((path, tag)) => (&rest[..path_start + path.len()], tag, digest),
        None => (rest, "", digest),
    }
}
