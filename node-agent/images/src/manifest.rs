//! The JSON documents of an image, in the formats of OCI and Docker: index, manifest and configuration.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::digest::{Digest, short_name};
use crate::failure::Failure;
use crate::interface::ImageConfig;

/// The largest index, manifest or configuration.
pub(crate) const DOCUMENT_BYTES_MAX: usize = 4 << 20;
/// How many documents may lead from a name to its layers.
pub(crate) const NESTING_MAX: usize = 4;
/// The options of a mount hold 4096 bytes, and each layer takes 23.
const LAYERS_MAX: usize = 160;

/// The documents that a name may refer to, for the header Accept.
pub(crate) const MEDIA_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";
const CONFIG_TYPES: [&str; 4] = [
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.docker.container.image.v1+json",
    "application/octet-stream",
    "",
];

/// What a name or a digest refers to.
pub(crate) enum Document {
    /// Images for several platforms.
    Index(Vec<Descriptor>),
    /// One image. Its layers begin with the lowest.
    Manifest { config: Digest, layers: Vec<Descriptor> },
}

/// A reference to a document or a layer. Its `urls` are ignored, since they would let an image send the node anywhere.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Descriptor {
    #[serde(default)]
    media_type: String,
    pub(crate) digest: Digest,
    pub(crate) size: u64,
    platform: Option<Platform>,
    pub(crate) annotations: Option<BTreeMap<String, String>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Platform {
    os: String,
    architecture: String,
    variant: String,
}

impl Document {
    /// Goes by the fields, because the media type is optional and no digest covers the header Content-Type.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Failure> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Fields {
            schema_version: u32,
            manifests: Option<Vec<Descriptor>>,
            config: Option<Descriptor>,
            layers: Option<Vec<Descriptor>>,
        }
        let fields: Fields = serde_json::from_slice(bytes)
            .map_err(|error| Failure::other(error).within("the manifest is not valid"))?;
        if fields.schema_version != 2 {
            return Err(Failure::other(format!(
                "the manifest has schema {}, but only 2 is supported; push the image again with a current tool",
                fields.schema_version
            )));
        }
        let layers = fields.layers.unwrap_or_default();
        let foreign = |part: &Descriptor| {
            Failure::other(format!(
                "this is not a container image that can be run: it contains {}",
                part.media_type
            ))
        };
        match (fields.manifests, fields.config) {
            (Some(manifests), None) => Ok(Self::Index(manifests)),
            (None, Some(config)) if !CONFIG_TYPES.contains(&config.media_type.as_str()) => {
                Err(foreign(&config))
            }
            (None, Some(config)) => match layers.iter().find(|layer| !is_layer(&layer.media_type)) {
                Some(layer) => Err(foreign(layer)),
                None => Ok(Self::Manifest {
                    config: config.digest,
                    layers,
                }),
            },
            _ => Err(Failure::other(
                "the manifest is not valid: it needs either `manifests` or `config`",
            )),
        }
    }
}

fn is_layer(media_type: &str) -> bool {
    let prefixes = [
        "application/vnd.oci.image.layer.",
        "application/vnd.docker.image.rootfs.",
    ];
    prefixes.iter().any(|prefix| media_type.starts_with(prefix)) && !media_type.ends_with("+encrypted")
}

/// Which images a processor runs.
pub(crate) struct Machine {
    architecture: &'static str,
    /// In the order of preference.
    variants: &'static [&'static str],
}

impl Machine {
    pub(crate) fn this() -> Self {
        let (architecture, variants): (_, &[_]) = match std::env::consts::ARCH {
            // The baseline comes first, so that all nodes run the same image if it has one.
            "x86_64" => ("amd64", &["", "v1", "v2", "v3"][..=amd64_level()]),
            "aarch64" => ("arm64", &["", "v8", "v8.0", "8"]),
            "arm" => ("arm", &["v7", "", "v6", "v5"]),
            other => (other, &[""]),
        };
        Self {
            architecture,
            variants,
        }
    }

    /// The entry of an index that fits best. An entry without a platform is the last choice.
    pub(crate) fn choose(&self, index: &[Descriptor]) -> Result<Digest, Failure> {
        let rank = |entry: &Descriptor| match &entry.platform {
            None => Some(usize::MAX),
            Some(platform) if platform.os == "linux" && platform.architecture == self.architecture => self
                .variants
                .iter()
                .position(|variant| *variant == platform.variant),
            Some(_) => None,
        };
        let fitting = index.iter().filter_map(|entry| Some((rank(entry)?, entry)));
        if let Some((_, best)) = fitting.min_by_key(|(rank, _)| *rank) {
            return Ok(best.digest.clone());
        }
        let offered: BTreeSet<_> = index
            .iter()
            .filter_map(|entry| entry.platform.as_ref())
            // Attestations have this platform.
            .filter(|platform| platform.os != "unknown")
            .map(|platform| format!("{}/{}/{}", platform.os, platform.architecture, platform.variant))
            .collect();
        let offered: Vec<_> = offered.iter().map(|name| name.trim_end_matches('/')).collect();
        Err(Failure::other(format!(
            "the image is not available for this node, which is linux/{}; its platforms are: {}",
            self.architecture,
            offered.join(", ")
        )))
    }
}

/// The microarchitecture level of x86-64, up to 3.
fn amd64_level() -> usize {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::is_x86_feature_detected as has;
        if has!("sse4.2") && has!("popcnt") && has!("cmpxchg16b") {
            return 2 + usize::from(has!("avx2") && has!("bmi2") && has!("fma") && has!("movbe"));
        }
    }
    1
}

/// A layer as it is transferred.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Blob {
    /// Absent in archives, for which the diff ID is the only check.
    pub(crate) digest: Option<Digest>,
    pub(crate) size: u64,
}

/// One layer of an image.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Layer {
    /// Its name in the store. Like the chain ID of OCI, it follows from the content of this layer and all below.
    pub(crate) name: String,
    /// The digest of its uncompressed content.
    pub(crate) diff_id: Digest,
    pub(crate) blob: Blob,
}

/// What an image consists of.
pub(crate) struct Contents {
    pub(crate) config: ImageConfig,
    /// The lowest first. Never empty.
    pub(crate) layers: Vec<Layer>,
}

#[derive(Deserialize)]
struct ConfigFile {
    os: Option<String>,
    config: Option<ContainerFields>,
    rootfs: RootFields,
}

#[derive(Deserialize)]
struct RootFields {
    diff_ids: Option<Vec<Digest>>,
}

/// Docker writes `null` for what is not set.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ContainerFields {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    user: Option<String>,
    working_dir: Option<String>,
    stop_signal: Option<String>,
    volumes: Option<BTreeMap<String, serde_json::Value>>,
}

impl Contents {
    /// Joins a configuration with the layers of its manifest. The architecture is not checked: the label may be wrong, or the
    /// node may have an emulator.
    pub(crate) fn new(config: &[u8], blobs: Vec<Blob>) -> Result<Self, Failure> {
        let file: ConfigFile = serde_json::from_slice(config)
            .map_err(|error| Failure::other(error).within("the configuration of the image is not valid"))?;
        if let Some(os) = file.os.filter(|os| !os.is_empty() && os != "linux") {
            return Err(Failure::other(format!("the image is for {os}, not for linux")));
        }
        let (diff_ids, count) = (file.rootfs.diff_ids.unwrap_or_default(), blobs.len());
        if diff_ids.len() != count {
            return Err(Failure::other(format!(
                "the manifest has {count} layers, but the configuration has {}",
                diff_ids.len()
            )));
        }
        if !(1..=LAYERS_MAX).contains(&count) {
            return Err(Failure::other(format!(
                "the image has {count} layers, but only 1 to {LAYERS_MAX} can be mounted"
            )));
        }
        let mut layers: Vec<Layer> = Vec::new();
        for (diff_id, blob) in diff_ids.into_iter().zip(blobs) {
            let parent = layers.last().map_or("", |parent| &parent.name);
            let name = short_name(&[parent, &diff_id.to_string()]);
            layers.push(Layer { name, diff_id, blob });
        }
        let fields = file.config.unwrap_or_default();
        let config = ImageConfig {
            entrypoint: fields.entrypoint.unwrap_or_default(),
            cmd: fields.cmd.unwrap_or_default(),
            env: fields.env.unwrap_or_default(),
            user: fields.user.unwrap_or_default(),
            working_dir: fields.working_dir.unwrap_or_default(),
            stop_signal: fields.stop_signal.unwrap_or_default(),
            volumes: fields.volumes.unwrap_or_default().into_keys().collect(),
        };
        Ok(Self { config, layers })
    }

    /// The names of the layers, top first.
    pub(crate) fn stack(&self) -> Vec<String> {
        self.layers.iter().rev().map(|layer| layer.name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn choose<'a>(machine: &Machine, platforms: &[&'a str]) -> Result<&'a str, String> {
        let entry = |name: &&str| {
            let parts: Vec<_> = name.split('/').chain(["", ""]).collect();
            let platform = (!name.is_empty())
                .then(|| json!({"os": parts[0], "architecture": parts[1], "variant": parts[2]}));
            serde_json::from_value(
                json!({"digest": Digest::of(name.as_bytes()), "size": 1, "platform": platform}),
            )
            .unwrap()
        };
        let index: Vec<_> = platforms.iter().map(entry).collect();
        let chosen = machine.choose(&index).map_err(|failure| failure.message)?;
        Ok(platforms
            .iter()
            .find(|name| chosen.check(name.as_bytes()).is_ok())
            .unwrap())
    }

    #[test]
    fn the_variant_counts() {
        let machine = Machine {
            architecture: "amd64",
            variants: &["", "v1", "v2"],
        };
        let check = |platforms| choose(&machine, platforms);
        assert_eq!(
            check(&["windows/amd64", "", "linux/amd64/v2", "linux/amd64"]),
            Ok("linux/amd64")
        );
        assert_eq!(check(&["linux/amd64/v3", "linux/amd64/v2"]), Ok("linux/amd64/v2"));
        assert_eq!(check(&["linux/arm64", ""]), Ok(""));
        let refused = check(&["linux/arm64", "unknown/unknown", "linux/amd64/v3"]).unwrap_err();
        assert!(
            refused.ends_with("its platforms are: linux/amd64/v3, linux/arm64"),
            "{refused}"
        );
    }

    #[test]
    fn other_documents_are_refused_by_name() {
        let part = |media_type| json!({"mediaType": media_type, "digest": Digest::of(b""), "size": 0});
        let encrypted = part("application/vnd.oci.image.layer.v1.tar+gzip+encrypted");
        for (document, expected) in [
            (json!({"schemaVersion": 1, "fsLayers": []}), "schema 1"),
            (
                json!({"schemaVersion": 2, "config": part("application/vnd.cncf.helm.config.v1+json")}),
                "helm",
            ),
            (
                json!({"schemaVersion": 2, "config": part(""), "layers": [encrypted]}),
                "+encrypted",
            ),
            (
                json!({"schemaVersion": 2, "config": part(""), "manifests": []}),
                "either",
            ),
        ] {
            let refused = Document::parse(document.to_string().as_bytes()).err().unwrap();
            assert!(refused.message.contains(expected), "{refused}");
        }
    }

    #[test]
    fn a_configuration_has_to_fit_its_manifest() {
        let check = |config: Value, diff_ids, blobs| {
            let file = json!({"config": config, "rootfs": {"diff_ids": vec![Digest::of(b""); diff_ids]}});
            Contents::new(
                file.to_string().as_bytes(),
                vec![
                    Blob {
                        digest: None,
                        size: 0
                    };
                    blobs
                ],
            )
        };
        let contents = check(json!({"Cmd": null, "Volumes": {"/v": {}}}), 2, 2).unwrap();
        assert_eq!(contents.config.volumes, ["/v"]);
        assert_ne!(contents.layers[0].name, contents.layers[1].name);
        assert!(check(Value::Null, 160, 160).unwrap().stack().join(":").len() < 3700);
        for (diff_ids, blobs) in [(1, 2), (0, 0), (161, 161)] {
            assert!(check(Value::Null, diff_ids, blobs).is_err());
        }
    }
}
