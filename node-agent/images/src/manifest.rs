//! The JSON documents of an image, in the formats of OCI and Docker: index, manifest and configuration.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::digest::{Digest, short_name};
use crate::failure::Failure;
use crate::interface::ImageConfig;
use crate::platform::Platform;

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
    pub(crate) platform: Option<Platform>,
    pub(crate) annotations: Option<BTreeMap<String, String>>,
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
    architecture: Option<String>,
    #[serde(alias = "Config")]
    config: Option<BTreeMap<LowerCaseKey, Value>>,
    rootfs: RootFields,
}

#[derive(Deserialize)]
struct RootFields {
    diff_ids: Option<Vec<Digest>>,
}

/// Docker and containerd ignore the case of keys, and images built with Nix rely on that. Of two equal keys, the last counts.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(from = "String")]
struct LowerCaseKey(String);

impl From<String> for LowerCaseKey {
    fn from(key: String) -> Self {
        Self(key.to_lowercase())
    }
}

/// Docker writes `null` for what is not set.
#[derive(Deserialize)]
struct ContainerFields {
    entrypoint: Option<Words>,
    cmd: Option<Words>,
    env: Option<Vec<String>>,
    user: Option<String>,
    #[serde(rename = "workingdir")]
    working_dir: Option<String>,
    #[serde(rename = "stopsignal")]
    stop_signal: Option<String>,
    volumes: Option<BTreeMap<String, Value>>,
}

/// A command line. Docker takes a string as one word, and does not split it.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "Entrypoint and Cmd must be strings or lists of strings"
)]
enum Words {
    One(String),
    List(Vec<String>),
}

impl Words {
    fn into_list(self) -> Vec<String> {
        match self {
            Self::One(word) => vec![word],
            Self::List(words) => words,
        }
    }
}

impl Contents {
    /// Joins a configuration with the layers of its manifest. The architecture is not checked: the label may be wrong, or the
    /// node may have an emulator.
    pub(crate) fn new(config: &[u8], blobs: Vec<Blob>) -> Result<Self, Failure> {
        let invalid = |error: serde_json::Error| {
            Failure::other(error).within("the configuration of the image is not valid")
        };
        let file: ConfigFile = serde_json::from_slice(config).map_err(invalid)?;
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
        let entries = file
            .config
            .into_iter()
            .flatten()
            .map(|(key, value)| (key.0, value));
        let fields: ContainerFields = serde_json::from_value(entries.collect()).map_err(invalid)?;
        let config = ImageConfig {
            entrypoint: fields.entrypoint.map(Words::into_list).unwrap_or_default(),
            cmd: fields.cmd.map(Words::into_list).unwrap_or_default(),
            env: fields.env.unwrap_or_default(),
            user: fields.user.unwrap_or_default(),
            working_dir: fields.working_dir.unwrap_or_default(),
            stop_signal: fields.stop_signal.unwrap_or_default(),
            volumes: fields.volumes.unwrap_or_default().into_keys().collect(),
            architecture: file.architecture.unwrap_or_default().to_lowercase(),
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
    use serde_json::json;

    use super::*;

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

    #[test]
    fn a_configuration_is_read_as_docker_reads_it() {
        let read = |fields: &str| {
            let file = format!(
                r#"{{"config": {{{fields}}}, "rootfs": {{"diff_ids": ["{}"]}}}}"#,
                Digest::of(b"")
            );
            let blob = Blob {
                digest: None,
                size: 0,
            };
            Contents::new(file.as_bytes(), vec![blob]).unwrap().config
        };
        for (odd, usual) in [
            (r#""user": "7""#, r#""User": "7""#),
            (r#""user": "1", "User": "7""#, r#""User": "7""#),
            (r#""env": ["A=b"]"#, r#""Env": ["A=b"]"#),
            (r#""workingDir": "/A""#, r#""WorkingDir": "/A""#),
            (r#""STOPSIGNAL": "2""#, r#""StopSignal": "2""#),
            (r#""EntryPoint": "a""#, r#""Entrypoint": ["a"]"#),
            (r#""Cmd": "a b""#, r#""Cmd": ["a b"]"#),
        ] {
            assert_eq!(read(odd), read(usual));
            assert_ne!(read(odd), ImageConfig::default());
        }
        assert_eq!(read(r#""volumes": {"/Data": {}}"#).volumes, ["/Data"]);
    }
}
