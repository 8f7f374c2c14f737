//! A registry on the loopback that requires a login. It has an image that no engine has.
#![expect(clippy::disallowed_methods, reason = "sets up the real machine")]

use std::process::{Child, Command, Stdio};

use bosun_runtime::{Credential, RuntimeKind};

use crate::engines::{free_port, image, shell};

/// The user name of the login.
const USER: &str = "bosun";
const PASSWORD: &str = "secret";
/// The login in the registry's format (bcrypt).
const HASH: &str = "$2y$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a";

/// Copies the image to the registry and removes it from the engine.
const PUSH_BY_DOCKER: &str = r#"
set -e
export DOCKER_CONFIG=$1/docker
printf secret | docker login --username bosun --password-stdin "$2"
docker load -i "$3"
docker push "$2/private/box:1"
docker rmi "$2/private/box:1"
"#;
const PUSH_BY_CONTAINERD: &str = r#"
set -e
images="ctr -a $4 -n k8s.io images"
$images import --snapshotter native "$3"
$images push --plain-http --user bosun:secret "$2/private/box:1"
$images rm "$2/private/box:1"
"#;

/// Stores another manifest in the registry's directory: a configuration and a layer, by their content.
const PUT: &str = r#"
set -e
cd "$1/data/docker/registry/v2"
put() {
    sum=$(sha256sum "$1" | cut -d' ' -f1)
    mkdir -p "blobs/sha256/$(echo "$sum" | cut -c-2)/$sum" "repositories/private/$2/sha256/$sum"
    cp "$1" "blobs/sha256/$(echo "$sum" | cut -c-2)/$sum/data"
    printf sha256:%s "$sum" | tee "repositories/private/$2/sha256/$sum/link"
}
describe() {
    printf '{"mediaType":"application/vnd.docker.%s","size":%s,"digest":"%s"}' "$3" "$(wc -c <"$1")" "$(put "$1" "$2/_layers")"
}
printf %s "$3" >"$1/config"
printf %s "$4" | gzip >"$1/layer"
printf '{"schemaVersion":2,"mediaType":"application/vnd.docker.distribution.manifest.v2+json","config":%s,"layers":[%s]}' \
    "$(describe "$1/config" "$2" container.image.v1+json)" \
    "$(describe "$1/layer" "$2" image.rootfs.diff.tar.gzip)" >"$1/manifest"
mkdir -p "repositories/private/$2/_manifests/tags/1/current"
put "$1/manifest" "$2/_manifests/revisions" >"repositories/private/$2/_manifests/tags/1/current/link"
"#;

/// Runs until it is dropped.
pub(super) struct Registry {
    program: Child,
    address: String,
    directory: tempfile::TempDir,
}

impl Registry {
    /// Panics if the machine lacks the program.
    pub(super) fn start(kind: &RuntimeKind) -> Self {
        shell("docker-registry --version", &[])
            .expect("this test needs a registry; install the package docker-registry");
        let directory = tempfile::tempdir().unwrap();
        let place = directory.path().display().to_string();
        let port = free_port();
        let address = format!("127.0.0.1:{port}");
        std::fs::write(directory.path().join("users"), format!("{USER}:{HASH}\n")).unwrap();
        let config = format!(
            "{{version: 0.1, storage: {{filesystem: {{rootdirectory: {place}/data}}}}, http: {{addr: '{address}'}}, \
             auth: {{htpasswd: {{realm: tests, path: {place}/users}}}}}}"
        );
        let path = directory.path().join("config.yml");
        std::fs::write(&path, config).unwrap();
        let program = Command::new("docker-registry")
            .arg("serve")
            .arg(&path)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let registry = Self {
            program,
            address,
            directory,
        };
        let listens = "for _ in $(seq 1200); do (: <>\"/dev/tcp/$1/$2\") && exit; sleep 0.05; done; exit 1";
        let listening = Command::new("bash")
            .args(["-c", listens, "bash", "127.0.0.1", &port.to_string()])
            .stderr(Stdio::null())
            .status();
        assert!(listening.unwrap().success(), "the registry listens");
        let (push, socket) = match kind {
            RuntimeKind::Docker(socket) => (PUSH_BY_DOCKER, socket),
            RuntimeKind::Containerd(socket) => (PUSH_BY_CONTAINERD, socket),
            RuntimeKind::Process | RuntimeKind::Mixed | RuntimeKind::Builtin => {
                panic!("only an engine can push")
            }
        };
        let pushed = registry.directory.path().join("pushed");
        std::fs::create_dir(&pushed).unwrap();
        let archive = image(&pushed, &registry.image()).unwrap();
        let arguments = [
            &place,
            &registry.address,
            archive.to_str().unwrap(),
            socket.to_str().unwrap(),
        ];
        shell(push, &arguments).unwrap();
        registry
    }

    /// The name of its image.
    pub(super) fn image(&self) -> String {
        format!("{}/private/box:1", self.address)
    }

    /// Stores an artifact with this configuration and one layer, which is not an image. Returns its name.
    pub(super) fn put(&self, name: &str, config: &str, layer: &str) -> String {
        let place = self.directory.path().display().to_string();
        shell(PUT, &[&place, name, config, layer]).unwrap();
        format!("{}/private/{name}:1", self.address)
    }

    /// Its login, without the password.
    pub(super) fn credential(&self, password: Option<&str>) -> Credential {
        Credential {
            server: self.address.clone(),
            username: USER.to_owned(),
            password: password.unwrap_or(PASSWORD).to_owned(),
            secret_uid: None,
        }
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.program.kill().and_then(|()| self.program.wait()).unwrap();
    }
}
