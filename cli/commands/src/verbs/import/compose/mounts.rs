//! The files of a service: volumes become claims, small files become ConfigMaps and Secrets, and directories share one claim.

use super::container::{is_credential, is_key_character, quantity};
use super::fields::{Service, remaining, text_of};
use super::machine::{self, FILE_BYTES_MAX, Found};
use super::project::{Definitions, Names};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The claim with all mounted directories. They are in one claim because two claims could end up on two nodes.
pub(super) const FILES_CLAIM: &str = "files";
/// These paths are about the machine, so each node has to show its own.
const OF_MACHINE: &[&str] = &[
    "/boot",
    "/dev",
    "/etc/group",
    "/etc/localtime",
    "/etc/machine-id",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/timezone",
    "/lib",
    "/proc",
    "/run",
    "/sys",
    "/usr",
    "/var/lib/docker",
    "/var/log",
    "/var/run",
];

#[derive(Deserialize)]
struct Mount {
    r#type: String,
    #[serde(default)]
    source: String,
    target: String,
    #[serde(default)]
    read_only: bool,
    #[serde(default)]
    volume: Value,
    #[serde(default)]
    tmpfs: Value,
    #[serde(default)]
    bind: Value,
}

/// An entry of a service's `secrets` or `configs`.
#[derive(Deserialize)]
struct Grant {
    source: String,
    target: Option<String>,
    #[serde(default)]
    mode: Value,
    uid: Option<String>,
    gid: Option<String>,
}

/// The volumes of one pod.
#[derive(Default)]
pub(super) struct PodVolumes {
    /// By name.
    pub(super) volumes: BTreeMap<String, Value>,
    pub(super) mounts: Vec<Value>,
    pub(super) claims: BTreeSet<String>,
    pub(super) writes_to_claim: bool,
    /// It must not start before [`FILES_CLAIM`] has its data.
    pub(super) needs_copy: bool,
}

impl PodVolumes {
    fn mount(&mut self, name: &str, target: &str, sub_path: Option<&str>, is_read_only: bool) {
        let read_only = is_read_only.then_some(true);
        self.mounts
            .push(json!({"name": name, "mountPath": target, "subPath": sub_path, "readOnly": read_only}));
    }

    /// Adds a volume that has only this mount.
    fn add(&mut self, kind: &str, volume: Value, mount: (&str, Option<&str>), is_read_only: bool) {
        let mut names = (1..).map(|number| format!("{kind}-{number}"));
        let name = names
            .find(|name| !self.volumes.contains_key(name) && !self.claims.contains(name))
            .unwrap_or_default();
        self.mount(&name, mount.0, mount.1, is_read_only);
        self.volumes.insert(name, volume);
    }

    fn add_memory(&mut self, target: &str, size: Option<&String>) {
        self.add(
            "tmpfs",
            json!({"emptyDir": {"medium": "Memory", "sizeLimit": size}}),
            (target, None),
            false,
        );
    }

    fn mount_claim(&mut self, claim: &str, mount: &Mount, sub_path: Option<&str>) {
        self.claims.insert(claim.to_owned());
        self.writes_to_claim |= !mount.read_only;
        self.mount(claim, &mount.target, sub_path, mount.read_only);
    }
}

/// The data of all services.
pub(super) struct Storage<'a> {
    pub(super) definitions: &'a Definitions,
    /// The directory of the project.
    pub(super) directory: &'a Path,
    /// The ConfigMaps and Secrets with files.
    pub(super) objects: Vec<Value>,
    /// What has to be copied into [`FILES_CLAIM`], with the arguments of `bosun cp`.
    pub(super) copies: BTreeMap<PathBuf, Vec<String>>,
}

impl Storage<'_> {
    pub(super) fn volumes_of(
        &mut self,
        service: &mut Service,
        names: &mut Names,
        container: &Value,
    ) -> PodVolumes {
        let mut pod = PodVolumes::default();
        for mount in service.take::<Vec<Mount>>("volumes") {
            let target = &mount.target;
            match mount.r#type.as_str() {
                "bind" => self.bind(service, names, &mount, container, &mut pod),
                "tmpfs" => {
                    let size = text_of(&mount.tmpfs["size"]).and_then(|size| quantity(service, &size));
                    pod.add_memory(target, size.as_ref());
                }
                "volume" if mount.source.is_empty() => {
                    // An emptyDir hides the files of the image, which Docker copies into a volume.
                    if container["securityContext"]["readOnlyRootFilesystem"] == true {
                        pod.add("scratch", json!({"emptyDir": {}}), (target, None), false);
                    }
                    service.warn(&format!("the files in {target} are lost when the pod is replaced; give the volume a name to keep them"));
                }
                "volume" => {
                    let (claim, _) = names.of("PersistentVolumeClaim", &mount.source, &mount.source);
                    pod.mount_claim(&claim, &mount, mount.volume["subpath"].as_str());
                }
                other => service.refuse(&format!(
                    "the volume at {target} has the type {other}, which Bosun lacks; use a named volume"
                )),
            }
        }
        for entry in service.take::<Vec<String>>("tmpfs") {
            let (target, options) = entry.split_once(':').unwrap_or((&entry, ""));
            let mut size = None;
            for option in options
                .split(',')
                .filter(|option| !matches!(*option, "" | "rw" | "exec"))
            {
                match option.strip_prefix("size=") {
                    Some(text) => size = quantity(service, text),
                    None => service.warn(&format!("the option {option} of the tmpfs {target} is left out: all users can write and run files there")),
                }
            }
            pod.add_memory(target, size.as_ref());
        }
        if let Some(size) = service
            .take_text(&["shm_size"])
            .and_then(|size| quantity(service, &size))
        {
            pod.add_memory("/dev/shm", Some(&size));
        }
        for (section, directory) in [("secrets", "/run/secrets"), ("configs", "/")] {
            for grant in service.take::<Vec<Grant>>(section) {
                let target = Path::new(directory).join(grant.target.as_ref().unwrap_or(&grant.source));
                self.grant(
                    service,
                    names,
                    (section, &grant),
                    &target.to_string_lossy(),
                    &mut pod,
                );
            }
        }
        if !service.take::<Vec<String>>("volumes_from").is_empty() {
            service.refuse("volumes_from cannot work; list the volumes themselves");
        }
        pod
    }

    fn bind(
        &mut self,
        service: &mut Service,
        names: &mut Names,
        mount: &Mount,
        container: &Value,
        pod: &mut PodVolumes,
    ) {
        let (source, path) = (&mount.source, Path::new(&mount.source));
        if path.ends_with("docker.sock") || path.ends_with("podman.sock") {
            return service.refuse(&format!(
                "{source} cannot be mounted, because Docker does not manage the pods; remove the service, or use its setup for Kubernetes"
            ));
        }
        let in_project = path
            .strip_prefix(self.directory)
            .ok()
            .filter(|_| self.directory != Path::new("/"));
        if in_project.is_none() && (source == "/" || OF_MACHINE.iter().any(|known| path.starts_with(known))) {
            service.warn(&format!("{source} becomes a hostPath, so it is that of whichever node runs the pod; add a nodeSelector if that matters"));
            pod.add(
                "host",
                json!({"hostPath": {"path": source}}),
                (&mount.target, None),
                mount.read_only,
            );
        } else {
            // Relative paths stay the same in each checkout of the project.
            let sub_path = match in_project {
                Some(relative) => Path::new("project").join(relative),
                None => Path::new("host").join(path.strip_prefix("/").unwrap_or(path)),
            };
            let sub_path = sub_path.to_string_lossy();
            let sub_path = sub_path.trim_end_matches('/');
            match machine::find(path) {
                Err(error) => service.refuse(&format!(
                    "cannot read {source}: {error}; run the import as a user who can"
                )),
                Ok(Found::Special) => service.refuse(&format!(
                    "{source} is a socket or device of this machine; connect over the network instead"
                )),
                Ok(Found::File { bytes, mode }) => {
                    if !mount.read_only {
                        service.warn(&format!(
                            "{} becomes read-only; if the service writes to it, mount its directory instead",
                            mount.target
                        ));
                    }
                    let name = path.file_name().unwrap_or_default().to_string_lossy();
                    let file = SmallFile {
                        origin: sub_path,
                        name: &name,
                        is_secret: holds_key(&name, &bytes),
                        bytes,
                    };
                    self.add_file(names, file, (&mount.target, executable(mode)), pod);
                }
                Ok(Found::Nothing | Found::Directory { is_empty: true }) => {
                    service.warn(&format!("{source} is missing or empty here, so {} begins as an empty directory in the claim {FILES_CLAIM}", mount.target));
                    pod.mount_claim(FILES_CLAIM, mount, Some(sub_path));
                }
                Ok(found @ (Found::LargeFile | Found::Directory { is_empty: false })) => {
                    let arguments = || copy_arguments(source, &found, sub_path, container);
                    self.copies.entry(path.to_owned()).or_insert_with(arguments);
                    pod.needs_copy = true;
                    pod.mount_claim(FILES_CLAIM, mount, Some(sub_path));
                }
            }
        }
        if remaining(&mount.bind, "").iter().any(|key| key == "propagation") {
            service.warn(&format!(
                "the propagation of {} is left out: set mountPropagation on the mount",
                mount.target
            ));
        }
    }

    fn grant(
        &mut self,
        service: &mut Service,
        names: &mut Names,
        (section, grant): (&str, &Grant),
        target: &str,
        pod: &mut PodVolumes,
    ) {
        let (source, is_secret) = (&grant.source, section == "secrets");
        let definitions = if is_secret {
            &self.definitions.secrets
        } else {
            &self.definitions.configs
        };
        let (bytes, mode) = match content_of(definitions.get(source).unwrap_or(&Value::Null)) {
            Ok(found) => found,
            Err(why) => return service.refuse(&format!("{section}.{source}: {why}")),
        };
        let stated = grant.mode.as_u64().and_then(|mode| u32::try_from(mode).ok());
        let mut stated = stated.or_else(|| u32::from_str_radix(grant.mode.as_str()?, 8).ok());
        if grant.uid.is_some() || grant.gid.is_some() {
            service.warn(&format!("the owner of {target} is left out: it belongs to root, and all users of the container can read it"));
            stated = stated.map(|mode| mode | 0o444);
        }
        let is_secret = is_secret || holds_key(source, &bytes);
        let file = SmallFile {
            origin: &format!("{section}/{source}"),
            name: source,
            is_secret,
            bytes,
        };
        self.add_file(names, file, (target, stated.or(executable(mode))), pod);
    }

    fn add_file(
        &mut self,
        names: &mut Names,
        file: SmallFile<'_>,
        (target, mode): (&str, Option<u32>),
        pod: &mut PodVolumes,
    ) {
        let kind = if file.is_secret { "Secret" } else { "ConfigMap" };
        let (name, is_new) = names.of(kind, file.origin, file.name);
        let key = file
            .name
            .trim_start_matches('.')
            .replace(|character| !is_key_character(character), "-");
        if is_new {
            let (field, content) = match (String::from_utf8(file.bytes), file.is_secret) {
                (Ok(text), true) => ("stringData", text),
                (Ok(text), false) => ("data", text),
                (Err(binary), true) => ("data", BASE64_STANDARD.encode(binary.as_bytes())),
                (Err(binary), false) => ("binaryData", BASE64_STANDARD.encode(binary.as_bytes())),
            };
            self.objects.push(
                json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, field: {&key: content}}),
            );
        }
        let volume = if file.is_secret {
            json!({"secret": {"secretName": name, "defaultMode": mode}})
        } else {
            json!({"configMap": {"name": name, "defaultMode": mode}})
        };
        pod.add("file", volume, (target, Some(&key)), false);
    }
}

struct SmallFile<'a> {
    /// Tells it from other files of the same name.
    origin: &'a str,
    name: &'a str,
    is_secret: bool,
    bytes: Vec<u8>,
}

/// The bytes and the mode of a top-level secret or config.
fn content_of(definition: &Value) -> Result<(Vec<u8>, u32), String> {
    if let Some(text) = definition["content"].as_str() {
        return Ok((text.into(), 0));
    }
    if let Some(name) = definition["environment"].as_str() {
        let value = machine::variable(name)
            .ok_or_else(|| format!("the variable {name} is not set; export it for the import"))?;
        return Ok((value.into(), 0));
    }
    let path = definition["file"]
        .as_str()
        .ok_or("the import cannot read an external one; give it a `file`")?;
    match machine::find(Path::new(path)) {
        Ok(Found::File { bytes, mode }) => Ok((bytes, mode)),
        Ok(_) => Err(format!(
            "{path} has to be a file of at most {} KiB",
            FILE_BYTES_MAX >> 10
        )),
        Err(error) => Err(format!("cannot read {path}: {error}")),
    }
}

/// Only this part of a file's mode carries over, because the file has another owner in the pod.
fn executable(mode: u32) -> Option<u32> {
    (mode & 0o111 != 0).then_some(0o755)
}

/// Whether a file has a private key, or a setting such as `password = x`.
fn holds_key(name: &str, bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let mut settings = text.lines().filter_map(|line| line.trim().split_once(['=', ':']));
    let is_name = |text: &str| text.trim_matches([' ', '"']).chars().all(is_key_character);
    is_credential(name, "-")
        || text.contains("PRIVATE KEY-----")
        || settings.any(|(name, value)| is_name(name) && is_credential(name, value.trim()))
}

/// The arguments of the `bosun cp` that brings a mounted file or directory into the claim, as the container's user.
fn copy_arguments(source: &str, found: &Found, sub_path: &str, container: &Value) -> Vec<String> {
    // With `/.`, a repeated command does not put a directory inside its first copy.
    let content = if matches!(found, Found::LargeFile) {
        ""
    } else {
        "/."
    };
    let user = container["securityContext"]["runAsUser"].as_u64();
    let mut words = vec![
        format!("{source}{content}"),
        format!("pvc/{FILES_CLAIM}:{sub_path}"),
    ];
    words.extend(user.map(|user| format!("--user={user}")));
    words
}
