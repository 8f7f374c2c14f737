//! LoadedImages: checks, columns. `bosun_controllers::images` chooses the nodes that keep them.

use std::sync::LazyLock;

use bosun_proto::core_v1::Pod;
use bosun_proto::images::{image_of, loaded_key};
use bosun_proto::images_v1::{ImageCopies, LoadedImage, LoadedImageSpec};
use bosun_proto::scalars::Time;
use bosun_proto::{Key, Resource};

use super::{Column, Rules, age, image_copies, pod};
use crate::field_error::FieldError;
use crate::validation::check::Check;
use crate::validation::names;

/// The longest name, as for most kinds.
const NAME_BYTES_MAX: usize = 253;

/// The annotation with the time at which another archive was last loaded under this name.
pub const REPLACED_AT: &str = "bosun.dev/replaced-at";

static NO_SPEC: LazyLock<LoadedImageSpec> = LazyLock::new(LoadedImageSpec::default);

impl Rules for LoadedImage {
    fn name_problem(name: &str) -> Option<String> {
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.:_".contains(&byte);
        let begins_well = name.starts_with(|first: char| first.is_ascii_alphanumeric());
        (!begins_well || name.len() > NAME_BYTES_MAX || !name.bytes().all(fits)).then(|| {
            format!(
                "must be the name and tag of an image, with + in place of /, in at most {NAME_BYTES_MAX} characters"
            )
        })
    }

    fn prepare_create(&mut self, _now: Time) {
        self.status = Some(ImageCopies::default());
    }

    fn validate(&self) -> Vec<FieldError> {
        let spec = spec(self);
        Check::collect(|check| {
            check.at("spec", |check| {
                check.text("sha256", names::sha256(&spec.sha256));
                check.at_least("sizeBytes", spec.size_bytes, 1);
                check.unless_empty("uploadedTo", &spec.uploaded_to, names::dns_subdomain);
                check.unless_empty("uploadID", &spec.upload_id, names::dns_label);
            });
        })
    }

    fn warnings(&self) -> Vec<String> {
        let name = &self.metadata().name;
        let used = loaded_key("", &image_of(name)).name;
        let warning = || format!("metadata.name: no pod gets this image, because pods look for \"{used}\"");
        Vec::from_iter((used.as_str() != name).then(warning))
    }

    const COLUMNS: &'static [Column] = &[
        Column::new("Archive"),
        Column::new("Size"),
        Column::new("Nodes"),
        Column::new("Age"),
        Column::new("Problem"),
    ];

    fn cells(&self, now: Time) -> Vec<String> {
        let (metadata, spec) = (self.metadata(), spec(self));
        let [nodes, problem] = image_copies::cells(self.status.as_ref(), metadata.generation);
        vec![
            spec.sha256.chars().take(12).collect(),
            format!("{}Mi", spec.size_bytes.unsigned_abs().div_ceil(1 << 20)),
            nodes,
            age::since(metadata.creation_timestamp, now),
            problem,
        ]
    }
}

/// The spec; an empty one when there is none.
pub fn spec(image: &LoadedImage) -> &LoadedImageSpec {
    image.spec.as_ref().unwrap_or(&NO_SPEC)
}

/// The keys of the LoadedImages that the pod's containers get, if these objects exist.
pub fn keys_named_by(pod: &Pod) -> impl Iterator<Item = Key> {
    pod::images(pod::spec(pod)).map(move |image| loaded_key(&pod.metadata().namespace, image))
}
