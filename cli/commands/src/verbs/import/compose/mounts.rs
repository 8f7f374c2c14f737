//! The files of a service: volumes become claims, configuration becomes Secrets, and directories with data share one claim.

use super::super::variables::is_key_character;
use super::container::quantity;
use super::fields::{GENERAL_ADVICE, Service, digest, remaining, text_of};
use super::images::Image;
use super::machine::{self, FILE_BYTES_MAX, Found};
use super::project::{CLAIM, Definitions, Names};
use super::warnings::Concern;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::Deserialize;
use serde_json::{Map, Value, json};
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

/// The address of Docker's name server, which pods lack.
const DOCKER_RESOLVER: &str = "127.0.0.11";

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

/// Data that a claim gets once, before its first service starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::verbs) struct Seed {
    /// The id of the image of a service that mounts it. Empty if the local Docker lacks that image.
    pub(in crate::verbs) image: String,
    pub(in crate::verbs) source: Source,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::verbs) enum Source {
    /// A directory that this machine lacks.
    Nothing,
    /// A directory or a large file of this machine.
    Path(PathBuf),
    /// A volume begins with what the image has at `target`. Docker may have data of it under `name`.
    Volume { name: Option<String>, target: String },
}

/// The volumes of one pod.
#[derive(Default)]
pub(super) struct PodVolumes {
    /// By name.
    pub(super) volumes: BTreeMap<String, Value>,
    pub(super) mounts: Vec<Value>,
    pub(super) claims: BTreeSet<String>,
    /// The Secrets with its files.
    pub(super) secrets: Vec<Value>,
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
    /// Those of Compose, which has also read `.env`.
    pub(super) variables: &'a BTreeMap<String, String>,
    /// The paths of this machine that any service may write.
    pub(super) written: Vec<PathBuf>,
    /// By claim and the path in it.
    pub(super) seeds: BTreeMap<(String, String), Seed>,
}

impl Storage<'_> {
    pub(super) fn volumes_of(
        &mut self,
        service: &mut Service,
        names: &mut Names,
        image: &Image,
    ) -> PodVolumes {
        let mut pod = PodVolumes::default();
        let mounts = service.take::<Vec<Mount>>("volumes");
        for mount in &mounts {
            let target = &mount.target;
            match mount.r#type.as_str() {
                "bind" => {
                    // Nothing can be mounted inside a Secret.
                    let is_parent = mounts
                        .iter()
                        .any(|other| other.target != *target && Path::new(&other.target).starts_with(target));
                    self.bind(service, (mount, is_parent), image, &mut pod);
                }
                "tmpfs" => {
                    let size = text_of(&mount.tmpfs["size"]).and_then(|size| quantity(service, &size));
                    pod.add_memory(target, size.as_ref());
                }
                "volume" => self.volume(&service.name, names, mount, image, &mut pod),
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
                    None => service.warn(
                        Concern::Detail,
                        "left out, so all users can write and run files there",
                        format!("{option} of tmpfs {target}"),
                    ),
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
                self.grant(service, (section, &grant), &target.to_string_lossy(), &mut pod);
            }
        }
        let is_mounted = |path: &&String| {
            pod.mounts.iter().any(|mount| {
                mount["mountPath"]
                    .as_str()
                    .is_some_and(|at| Path::new(path).starts_with(at) || Path::new(at).starts_with(path))
            })
        };
        for path in image.volumes.iter().filter(|path| !is_mounted(path)) {
            service.warn(Concern::Data, "files that the service writes to this VOLUME of its image are lost at each restart; list it under `volumes` to keep them", path);
        }
        if !service.take::<Vec<String>>("volumes_from").is_empty() {
            service.refuse("volumes_from cannot work; list the volumes themselves");
        }
        pod
    }

    fn volume(
        &mut self,
        service: &str,
        names: &mut Names,
        mount: &Mount,
        image: &Image,
        pod: &mut PodVolumes,
    ) {
        let origin = if mount.source.is_empty() {
            format!("{service}{}", mount.target)
        } else {
            mount.source.clone()
        };
        let (claim, _) = names.of(CLAIM, &origin, &origin);
        let sub_path = mount.volume["subpath"].as_str();
        pod.mount_claim(&claim, mount, sub_path);
        let name = self
            .definitions
            .volumes
            .get(&mount.source)
            .and_then(|volume| text_of(&volume["name"]));
        let is_copied = sub_path.is_none() && mount.volume["nocopy"] != true;
        let seed = Seed {
            image: image.id.clone(),
            source: Source::Volume {
                name,
                target: if is_copied {
                    mount.target.clone()
                } else {
                    String::new()
                },
            },
        };
        // The files come from a service that may write them, such as the one whose static files a proxy serves.
        if !mount.read_only || !self.seeds.contains_key(&(claim.clone(), String::new())) {
            self.seeds.insert((claim, String::new()), seed);
        }
    }

    fn in_project<'p>(&self, path: &'p Path) -> Option<&'p Path> {
        path.strip_prefix(self.directory)
            .ok()
            .filter(|_| self.directory != Path::new("/"))
    }

    fn bind(
        &mut self,
        service: &mut Service,
        (mount, is_parent): (&Mount, bool),
        image: &Image,
        pod: &mut PodVolumes,
    ) {
        let (source, path) = (&mount.source, Path::new(&mount.source));
        if path.ends_with("docker.sock") || path.ends_with("podman.sock") {
            return service.refuse(&format!(
                "{source} cannot be mounted, because Docker does not manage the pods; remove the service, or use its setup for Kubernetes"
            ));
        }
        let in_project = self.in_project(path);
        if remaining(&mount.bind, "").iter().any(|key| key == "propagation") {
            service.warn(
                Concern::Detail,
                GENERAL_ADVICE,
                format!("the propagation of {}", mount.target),
            );
        }
        if in_project.is_none() && (source == "/" || OF_MACHINE.iter().any(|known| path.starts_with(known))) {
            service.warn(
                Concern::Behaviour,
                "this becomes a hostPath, so it is that of whichever node runs the pod",
                source,
            );
            return pod.add(
                "host",
                json!({"hostPath": {"path": source}}),
                (&mount.target, None),
                mount.read_only,
            );
        }
        let is_written = self
            .written
            .iter()
            .any(|other| other.starts_with(path) || path.starts_with(other));
        let may_be_configuration = in_project.is_some() && !is_written && !is_parent;
        if let Some(files) = may_be_configuration.then(|| machine::small_tree(path)).flatten() {
            return add_files(service, files, (&mount.target, None), pod);
        }
        self.copy(service, (mount, is_written), image, pod);
    }

    /// Mounts a copy of a file, or of a directory with data.
    fn copy(
        &mut self,
        service: &mut Service,
        (mount, is_written): (&Mount, bool),
        image: &Image,
        pod: &mut PodVolumes,
    ) {
        let source = &mount.source;
        let path = Path::new(source);
        // Relative paths stay the same in each checkout of the project.
        let sub_path = match self.in_project(path) {
            Some(relative) => Path::new("project").join(relative),
            None => Path::new("host").join(path.strip_prefix("/").unwrap_or(path)),
        };
        let sub_path = sub_path.to_string_lossy().trim_end_matches('/').to_owned();
        match machine::find(path) {
            Err(error) => service.refuse(&format!(
                "cannot read {source}: {error}; run this as a user who can"
            )),
            Ok(Found::Special) => service.refuse(&format!(
                "{source} is a socket or device of this machine; connect over the network instead"
            )),
            Ok(Found::File { bytes, mode }) => {
                if !mount.read_only {
                    service.warn(Concern::Behaviour, "the file becomes read-only; if the service writes to it, mount its directory instead", &mount.target);
                }
                let name = path
                    .file_name()
                    .unwrap_or_default()
                    .to_string_lossy()
                    .into_owned();
                add_files(
                    service,
                    [(name.clone(), (bytes, mode))].into(),
                    (&mount.target, Some(&name)),
                    pod,
                );
            }
            Ok(found @ (Found::Nothing | Found::LargeFile | Found::Directory { .. })) => {
                if matches!(found, Found::LargeFile | Found::Directory { is_empty: false }) {
                    service.warn(Concern::Data, "this is data, so it is copied only once, and later changes here are not deployed; configuration must be small, in the project, and mounted with :ro", &mount.target);
                    pod.needs_copy = true;
                }
                if matches!(found, Found::Nothing) && !is_written {
                    service.warn(
                        Concern::Behaviour,
                        "this does not exist, so the service gets an empty directory",
                        source,
                    );
                }
                pod.mount_claim(FILES_CLAIM, mount, Some(&sub_path));
                // An empty directory brings its owner.
                let source = if matches!(found, Found::Nothing) {
                    Source::Nothing
                } else {
                    Source::Path(path.to_owned())
                };
                self.seeds.insert(
                    (FILES_CLAIM.to_owned(), sub_path),
                    Seed {
                        image: image.id.clone(),
                        source,
                    },
                );
            }
        }
    }

    /// Compose mounts a secret with its owner, so the service can read it. Here it belongs to root, so everybody may.
    fn grant(
        &self,
        service: &mut Service,
        (section, grant): (&str, &Grant),
        target: &str,
        pod: &mut PodVolumes,
    ) {
        let source = &grant.source;
        let definitions = if section == "secrets" {
            &self.definitions.secrets
        } else {
            &self.definitions.configs
        };
        let (bytes, mode) = match content_of(definitions.get(source).unwrap_or(&Value::Null), self.variables)
        {
            Ok(found) => found,
            Err(why) => return service.refuse(&format!("{section}.{source}: {why}")),
        };
        let stated = grant.mode.as_u64().and_then(|mode| u32::try_from(mode).ok());
        let stated = stated.or_else(|| u32::from_str_radix(grant.mode.as_str()?, 8).ok());
        if grant.uid.is_some() || grant.gid.is_some() || stated.is_some_and(|mode| mode & 0o004 == 0) {
            service.warn(
                Concern::Detail,
                "the file belongs to root, and all users of the container can read it",
                target,
            );
        }
        add_files(
            service,
            [(source.clone(), (bytes, stated.unwrap_or(mode)))].into(),
            (target, Some(source)),
            pod,
        );
    }
}

/// Mounts these files, or only the one with the given name, from a Secret that is named by its content.
fn add_files(
    service: &mut Service,
    files: BTreeMap<String, (Vec<u8>, u32)>,
    (target, only): (&str, Option<&str>),
    pod: &mut PodVolumes,
) {
    let (mut text, mut binary, mut items) = (Map::new(), Map::new(), Vec::new());
    for (number, (path, (bytes, mode))) in files.into_iter().enumerate() {
        let key: String = path
            .replace(|character| !is_key_character(character), "-")
            .chars()
            .take(200)
            .collect();
        let key = format!("{number}-{key}");
        // Only this part of the mode carries over, because the file has another owner in the pod.
        items.push(json!({"key": key, "path": path, "mode": (mode & 0o111 != 0).then_some(0o755)}));
        match String::from_utf8(bytes) {
            Ok(content) => {
                if content.contains(DOCKER_RESOLVER) {
                    service.warn(Concern::Behaviour, "the file names 127.0.0.11, the name server of Docker, which pods lack; use the one in /etc/resolv.conf", &path);
                }
                text.insert(key, content.into())
            }
            Err(content) => binary.insert(key, BASE64_STANDARD.encode(content.as_bytes()).into()),
        };
    }
    let name = format!("{}-files-{}", service.label, digest(&json!([text, binary])));
    pod.add(
        "file",
        json!({"secret": {"secretName": name, "items": items}}),
        (target, only),
        true,
    );
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": text, "data": binary});
    if !pod.secrets.contains(&secret) {
        pod.secrets.push(secret);
    }
}

/// The bytes and the mode of a top-level secret or config.
fn content_of(definition: &Value, variables: &BTreeMap<String, String>) -> Result<(Vec<u8>, u32), String> {
    if let Some(text) = definition["content"].as_str() {
        return Ok((text.into(), 0));
    }
    if let Some(name) = definition["environment"].as_str() {
        let value = machine::variable(name)
            .or_else(|| variables.get(name).cloned())
            .ok_or_else(|| format!("the variable {name} is not set; export it, or put it into .env"))?;
        return Ok((value.into(), 0));
    }
    let path = definition["file"]
        .as_str()
        .ok_or("Bosun cannot read an external one; give it a `file`")?;
    match machine::find(Path::new(path)) {
        Ok(Found::File { bytes, mode }) => Ok((bytes, mode)),
        Ok(_) => Err(format!(
            "{path} has to be a file of at most {} KiB",
            FILE_BYTES_MAX >> 10
        )),
        Err(error) => Err(format!("cannot read {path}: {error}")),
    }
}
