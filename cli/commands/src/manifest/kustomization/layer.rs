//! The order of the steps of a Kustomization. A Kustomization is a layer over others: it collects what the layers below have made, and
//! then changes all of it. Hashes, references and the order of the objects follow once, after the top layer.

use super::super::source;
use super::document::{self, Document};
use super::fields::{self, Kustomization};
use super::resource::Resource;
use super::{Output, Unsupported, generators, metadata, order, overrides, patches, references};
use anyhow::{Context as _, Result, bail};
use std::collections::BTreeMap;
use std::path::Path;

/// How deep Kustomizations may name each other.
const DEPTH_MAX: usize = 16;

/// What a layer has collected.
#[derive(Default)]
pub(super) struct Layer {
    pub(super) resources: Vec<Resource>,
    warnings: Vec<String>,
}

/// Builds the Kustomization that the command line names.
pub(super) fn build_top(folder: &Path) -> Result<Output> {
    let kustomization = Kustomization::read(folder)?;
    let mut layer = Layer::default();
    layer.build(&kustomization, 0)?;
    layer
        .finish(&kustomization)
        .with_context(|| kustomization.file.clone())
}

impl Layer {
    /// Goes on with a warning where Kustomize refuses. Released versions of Bosun accept these things, and their meaning is clear.
    pub(super) fn tolerate(&mut self, kustomization: &Kustomization, what: &str) {
        let warning = format!("{}: Kustomize would refuse {what}", kustomization.file);
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// The documents of a file with resources or patches.
    pub(super) fn read(&mut self, kustomization: &Kustomization, name: &str) -> Result<Vec<Document>> {
        let path = kustomization.path(name)?;
        if source::is_folder(&path) {
            bail!("{} is a folder; name a file", path.display());
        }
        if !source::is_below(&path, &kustomization.folder) {
            self.tolerate(kustomization, &format!("the file {name} outside this folder"));
        }
        document::read(&path)
    }

    /// Refuses two resources of the same kind, namespace and name.
    pub(super) fn check_unique(&self) -> Result<()> {
        let mut seen = BTreeMap::new();
        for resource in self
            .resources
            .iter()
            .filter(|resource| !resource.name().is_empty())
        {
            let document = &resource.document;
            let key = (document.api_version(), document.kind(), resource.id());
            if let Some(other) = seen.insert(key, &document.position) {
                bail!(
                    "{resource} from {}: the resource from {other} has the same name; rename or remove one",
                    document.position
                );
            }
        }
        Ok(())
    }

    /// Adds what a Kustomization names, and changes all resources of the layer.
    fn build(&mut self, kustomization: &Kustomization, depth: usize) -> Result<()> {
        let context = || kustomization.file.clone();
        let names = |field: &str| fields::texts(kustomization.value(field), field).with_context(context);
        if depth == DEPTH_MAX {
            bail!(
                "{}: Kustomizations name each other more than {DEPTH_MAX} times",
                context()
            );
        }
        if !kustomization.has_known_type() {
            self.tolerate(kustomization, "this apiVersion and kind");
        }
        for name in [names("resources")?, names("bases")?].concat() {
            if source::is_folder(&kustomization.path(&name).with_context(context)?) {
                let inner = self.inner(kustomization, &name)?;
                if inner.is_component() {
                    bail!("{}: name this folder in components", inner.file);
                }
                // A base does not change the resources that are listed before it.
                let earlier = std::mem::take(&mut self.resources);
                self.build(&inner, depth + 1)?;
                self.resources.splice(..0, earlier);
            } else {
                self.add_file(kustomization, &name)?;
            }
        }
        self.check_unique().with_context(context)?;
        generators::generate(kustomization, self).with_context(context)?;
        for name in names("components")? {
            let inner = self.inner(kustomization, &name)?;
            if !inner.is_component() {
                bail!("{}: name this folder in resources", inner.file);
            }
            self.build(&inner, depth + 1)?;
            self.check_unique().with_context(|| inner.file.clone())?;
        }
        self.change(kustomization).with_context(context)
    }

    /// Reads a Kustomization that `outer` names.
    fn inner(&mut self, outer: &Kustomization, name: &str) -> Result<Kustomization> {
        let folder = outer.path(name).with_context(|| outer.file.clone())?;
        if Path::new(name).is_absolute() || source::is_below(&outer.folder, &folder) {
            self.tolerate(
                outer,
                &format!("the folder {name}, which is absolute or contains this one"),
            );
        }
        Kustomization::read(&folder)
    }

    fn add_file(&mut self, kustomization: &Kustomization, name: &str) -> Result<()> {
        for document in self.read(kustomization, name)? {
            if document.json.as_object().is_some_and(serde_json::Map::is_empty) {
                continue;
            }
            if document.kind().ends_with("List") {
                bail!(Unsupported(format!(
                    "{}: the List has no items",
                    document.position
                )));
            }
            let resource = Resource::read(document)?;
            if resource.name().is_empty() {
                self.tolerate(
                    kustomization,
                    &format!("the object without metadata.name in {name}"),
                );
            }
            self.resources.push(resource);
        }
        Ok(())
    }

    fn change(&mut self, kustomization: &Kustomization) -> Result<()> {
        patches::apply_strategic(kustomization, self).context("patchesStrategicMerge")?;
        patches::apply_listed(kustomization, patches::Field::Patches, self)?;
        let labels = kustomization.list("labels")?;
        if labels
            .iter()
            .any(|entry| !entry[metadata::INCLUDE_CLAIMS].is_null())
        {
            self.tolerate(kustomization, metadata::INCLUDE_CLAIMS);
        }
        metadata::change(kustomization, &mut self.resources)?;
        self.check_unique()?;
        patches::apply_listed(kustomization, patches::Field::Json6902, self)?;
        overrides::set_replicas(kustomization, &mut self.resources)?;
        overrides::set_images(kustomization, &mut self.resources)
    }

    fn finish(mut self, top: &Kustomization) -> Result<Output> {
        for resource in &mut self.resources {
            resource.settle_annotations()?;
            if resource.history.needs_hash {
                resource.rename(generators::hashed_name(&resource.document.json));
            }
        }
        references::update(&mut self.resources)?;
        self.resources.retain(|resource| !resource.is_local());
        self.check_unique()?;
        order::sort(top, &mut self.resources)?;
        Ok(Output {
            documents: self.resources.into_iter().map(Resource::finish).collect(),
            warnings: self.warnings,
        })
    }
}
