//! Writes the [name files](crate::pod::names) of pods. A file is changed in place, so that running containers see the change.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use bosun_host::Host;
use bosun_network::relays::Plan;
use bosun_runtime::{ContainerSpec, HostPathKind, Mount, MountSource, Propagation, write_in_place};

use crate::pod::NodeFacts;
use crate::pod::names::NameFile;

pub(super) struct NameFiles {
    host: Host,
    directory: PathBuf,
    /// The content of each file by its name. Empty for files of an earlier agent.
    written: BTreeMap<String, String>,
}

impl NameFiles {
    pub(super) fn new(host: &Host, directory: PathBuf) -> Self {
        let names = host.disk.list(&directory).unwrap_or_default();
        let written = names.into_iter().map(|name| (name, String::new())).collect();
        Self {
            host: host.clone(),
            directory,
            written,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.written.is_empty()
    }

    /// Writes a file and mounts it, unless a volume of the container is in its place.
    pub(super) fn mount(
        &mut self,
        file: NameFile,
        node: &NodeFacts,
        plan: &Plan,
        spec: &mut ContainerSpec,
    ) -> Result<(), String> {
        let target = file.target();
        if !file.is_wanted
            || spec
                .mounts
                .iter()
                .any(|mount| Path::new(target).starts_with(&mount.path))
        {
            return Ok(());
        }
        let written = self.write(&file, node, plan);
        if written.map_err(|error| format!("{target} of the container cannot be written: {error}"))? {
            let path = self.directory.join(&file.name).display().to_string();
            spec.mounts.push(Mount {
                path: target.to_owned(),
                source: MountSource::Host {
                    path,
                    kind: HostPathKind::File,
                },
                sub_path: String::new(),
                read_only: file.is_shared || spec.security.read_only_root,
                propagation: Propagation::Private,
            });
        }
        Ok(())
    }

    /// Saves the address of a pod. The agent may die before the servers have it, and the next one needs it for the pod's policies.
    pub(super) fn save_address(&mut self, uid: &str, address: Ipv4Addr) -> io::Result<()> {
        self.store(format!("{uid}.address"), address.to_string())
    }

    pub(super) fn saved_address(&self, uid: &str) -> Option<Ipv4Addr> {
        let saved = self
            .host
            .disk
            .read(&self.directory.join(format!("{uid}.address")))
            .ok()?;
        str::from_utf8(&saved).ok()?.parse().ok()
    }

    /// Brings these files up to date. Removes those whose owner, a namespace or the uid of a pod, is not among `owners`.
    pub(super) fn refresh(
        &mut self,
        files: Vec<NameFile>,
        owners: &BTreeSet<&str>,
        node: &NodeFacts,
        plan: &Plan,
    ) {
        let files: BTreeMap<&str, &NameFile> = files.iter().map(|file| (file.name.as_str(), file)).collect();
        for name in self.written.keys().cloned().collect::<Vec<_>>() {
            let result = if let Some(file) = files.get(name.as_str()) {
                self.write(file, node, plan).map(drop)
            } else if NameFile::owner(&name).is_some_and(|owner| owners.contains(owner)) {
                Ok(())
            } else {
                self.written.remove(&name);
                self.host.disk.remove(&self.directory.join(&name))
            };
            if let Err(error) = result {
                tracing::warn!(name, %error, "cannot update a name file of pods");
            }
        }
    }

    /// Returns whether the file is needed.
    fn write(&mut self, file: &NameFile, node: &NodeFacts, plan: &Plan) -> io::Result<bool> {
        let disk = &*self.host.disk;
        let read = |path: &str| Some(String::from_utf8_lossy(&disk.read(path.as_ref()).ok()?).into_owned());
        let Some(content) = file.content(node, plan, &read) else {
            return Ok(false);
        };
        self.store(file.name.clone(), content).map(|()| true)
    }

    fn store(&mut self, name: String, content: String) -> io::Result<()> {
        if self.written.get(&name) != Some(&content) {
            self.host.disk.create_directory(&self.directory)?;
            write_in_place(&*self.host.disk, &self.directory.join(&name), &content)?;
            self.written.insert(name, content);
        }
        Ok(())
    }
}
