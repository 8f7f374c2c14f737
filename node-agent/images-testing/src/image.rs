//! Builds images for this machine's architecture, and writes them as archives.

use serde_json::{Value, json};

use crate::layer::{Layer, gzip};

pub(crate) const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

/// An image in memory.
#[derive(Clone, Debug, Default)]
pub struct TestImage {
    /// Uncompressed, the lowest first.
    layers: Vec<Vec<u8>>,
    /// The same with gzip.
    blobs: Vec<Vec<u8>>,
    env: Vec<String>,
    config: Value,
}

impl TestImage {
    /// Without layers or settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// Has [`Layer::busybox`], and sleeps for ever.
    pub fn busybox() -> Self {
        Self::new()
            .layer(Layer::busybox())
            .env("PATH=/bin")
            .cmd(&["sleep", "2147483647"])
    }

    /// Adds a layer on top.
    pub fn layer(mut self, layer: Layer) -> Self {
        let tar = layer.tar();
        self.blobs.push(gzip(&tar));
        self.layers.push(tar);
        self
    }

    /// As `ENTRYPOINT` does.
    pub fn entrypoint(self, words: &[&str]) -> Self {
        self.set("Entrypoint", json!(words))
    }

    /// As `CMD` does.
    pub fn cmd(self, words: &[&str]) -> Self {
        self.set("Cmd", json!(words))
    }

    /// Adds `NAME=VALUE`.
    pub fn env(mut self, variable: &str) -> Self {
        self.env.push(variable.to_owned());
        self
    }

    /// As `USER` does.
    pub fn user(self, user: &str) -> Self {
        self.set("User", json!(user))
    }

    /// As `WORKDIR` does, but creates no directory.
    pub fn working_dir(self, path: &str) -> Self {
        self.set("WorkingDir", json!(path))
    }

    /// As `STOPSIGNAL` does.
    pub fn stop_signal(self, signal: &str) -> Self {
        self.set("StopSignal", json!(signal))
    }

    /// As `VOLUME` does.
    pub fn volume(mut self, path: &str) -> Self {
        self.config["Volumes"][path] = json!({});
        self
    }

    fn set(mut self, key: &str, value: Value) -> Self {
        self.config[key] = value;
        self
    }

    /// Its configuration, in JSON.
    pub fn config(&self) -> Vec<u8> {
        let architecture = std::env::consts::ARCH
            .replace("x86_64", "amd64")
            .replace("aarch64", "arm64");
        let diff_ids: Vec<_> = self.layers.iter().map(|layer| digest(layer)).collect();
        let mut config = self.config.clone();
        config["Env"] = json!(self.env);
        let rootfs = json!({"type": "layers", "diff_ids": diff_ids});
        json!({"architecture": architecture, "os": "linux", "config": config, "rootfs": rootfs})
            .to_string()
            .into_bytes()
    }

    /// Its compressed layers, the lowest first.
    pub fn blobs(&self) -> &[Vec<u8>] {
        &self.blobs
    }

    /// Its OCI manifest.
    pub fn manifest(&self) -> Value {
        let layers: Vec<_> = self
            .blobs
            .iter()
            .map(|blob| describe("application/vnd.oci.image.layer.v1.tar+gzip", blob))
            .collect();
        let config = describe("application/vnd.oci.image.config.v1+json", &self.config());
        json!({"schemaVersion": 2, "mediaType": MANIFEST_TYPE, "config": config, "layers": layers})
    }

    /// In the format of `docker save`.
    pub fn docker_archive(&self, name: &str) -> Vec<u8> {
        let paths: Vec<_> = (0..self.layers.len())
            .map(|number| format!("{number}.tar"))
            .collect();
        let manifest = json!([{"Config": "config.json", "RepoTags": [name], "Layers": paths}]);
        let files = paths
            .iter()
            .zip(&self.layers)
            .fold(Layer::new(), |files, (path, layer)| {
                files.file(path, 0o644, layer)
            });
        files
            .file("config.json", 0o644, self.config())
            .file("manifest.json", 0o644, manifest.to_string())
            .tar()
    }

    /// As an OCI archive.
    pub fn oci_archive(&self, name: &str) -> Vec<u8> {
        let manifest = self.manifest().to_string().into_bytes();
        let mut entry = describe(MANIFEST_TYPE, &manifest);
        entry["annotations"] =
            json!({"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name});
        let mut files = Layer::new()
            .file("oci-layout", 0o644, r#"{"imageLayoutVersion":"1.0.0"}"#)
            .file(
                "index.json",
                0o644,
                json!({"schemaVersion": 2, "manifests": [entry]}).to_string(),
            );
        for blob in self.blobs.iter().chain([&manifest, &self.config()]) {
            files = files.file(&format!("blobs/{}", digest(blob).replace(':', "/")), 0o644, blob);
        }
        files.tar()
    }
}

fn describe(media_type: &str, content: &[u8]) -> Value {
    json!({"mediaType": media_type, "digest": digest(content), "size": content.len()})
}

/// `sha256:` and the hash of these bytes.
pub fn digest(bytes: &[u8]) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, bytes);
    hash.as_ref()
        .iter()
        .fold("sha256:".to_owned(), |text, byte| format!("{text}{byte:02x}"))
}
