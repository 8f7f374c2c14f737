//! What the store knows about its layers: names of images, grants, and which layers are in use. All functions block.
//!
//! The collector holds the lock of the store exclusively, and whatever makes layers used holds it shared.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::grant::Grant;
use crate::digest::short_name;
use crate::interface::{Image, ImageConfig};
use crate::layout::{Layout, if_exists, list, random_name, try_lock};
use crate::manifest::Contents;

/// How many grants an image keeps. A login whose grant was dropped asks the registry once more.
const GRANTS_MAX: usize = 200;

/// What a name stands for.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) id: String,
    pub(super) config: ImageConfig,
    /// Top first.
    pub(super) layers: Vec<String>,
    /// For images from registries. The newest first.
    pub(super) grants: Vec<Grant>,
    /// For images from Docker: the image is no local build, so its registry may have a newer one.
    #[serde(default)]
    pub(super) is_registry_copy: bool,
}

/// The files of a store at one moment.
pub(super) struct Catalog {
    pub(super) layout: Layout,
    pub(super) now: SystemTime,
}

impl Record {
    pub(super) fn new(id: String, contents: Contents, grants: Vec<Grant>) -> Self {
        Self {
            id,
            layers: contents.stack(),
            config: contents.config,
            grants,
            is_registry_copy: false,
        }
    }

    fn add_grants(&mut self, newest: &[Grant]) {
        self.grants.retain(|grant| !newest.contains(grant));
        self.grants.splice(..0, newest.iter().cloned());
        self.grants.truncate(GRANTS_MAX);
    }

    pub(super) fn into_image(self, layout: &Layout) -> Image {
        Image {
            lock: stack_path(layout, &self.layers),
            id: self.id,
            config: self.config,
            layers_directory: layout.layers(),
            layers: self.layers,
            pulled_in: None,
        }
    }
}

impl Catalog {
    /// The record with this key, if its image is complete. The image counts as used now.
    pub(super) fn find(&self, key: &str) -> io::Result<Option<Record>> {
        let Some(store) = if_exists(self.layout.open())? else {
            return Ok(None);
        };
        store.lock_shared()?;
        let Some(record) = read_record(&self.record_path(key))? else {
            return Ok(None);
        };
        let layers = self.layout.layers();
        if !record.layers.iter().all(|name| layers.join(name).exists()) {
            return Ok(None);
        }
        self.touch_stack(&record.layers)?;
        Ok(Some(record))
    }

    /// Keeps these layers from the collector until the file is closed. They need not exist yet.
    pub(super) fn pin(&self, layers: &[String]) -> io::Result<File> {
        self.layout.create()?;
        let store = self.layout.open()?;
        store.lock_shared()?;
        let stack = self.touch_stack(layers)?;
        stack.lock_shared()?;
        Ok(stack)
    }

    /// Writes a record. If the key stood for the same image before, the earlier grants stay.
    pub(super) fn save(&self, key: &str, mut record: Record) -> io::Result<()> {
        self.update(key, |old| {
            if let Some(mut old) = old.filter(|old| old.id == record.id) {
                old.add_grants(&record.grants);
                record.grants = old.grants;
            }
            Some(record)
        })
    }

    /// Adds grants to a record, unless the key stands for another image than `id` by now.
    pub(super) fn grant_image(&self, key: &str, id: &str, grants: &[Grant]) -> io::Result<()> {
        self.update(key, |record| {
            let mut record = record.filter(|record| record.id == id)?;
            record.add_grants(grants);
            Some(record)
        })
    }

    /// Replaces a record atomically, unless `change` returns `None`.
    fn update(&self, key: &str, change: impl FnOnce(Option<Record>) -> Option<Record>) -> io::Result<()> {
        let store = self.layout.open()?;
        store.lock_shared()?;
        let names = File::open(self.layout.names())?;
        names.lock()?;
        let path = self.record_path(key);
        let Some(record) = change(read_record(&path)?) else {
            return Ok(());
        };
        self.touch_stack(&record.layers)?;
        let temporary = path.with_extension(random_name());
        let mut file = File::create_new(&temporary)?;
        file.write_all(&serde_json::to_vec(&record)?)?;
        file.sync_data()?;
        fs::rename(temporary, path)
    }

    /// Whether the layer is stored, and was downloaded for everyone or with one of these grants.
    pub(super) fn has_layer(&self, layer: &str, grants: &[Grant]) -> bool {
        let is_granted = |grant: &Grant| self.layout.grants().join(layer).join(grant.as_str()).exists();
        self.layout.layers().join(layer).exists()
            && (is_granted(&Grant::everyone()) || grants.iter().any(is_granted))
    }

    /// The file that a pull locks while it downloads a pinned layer from this source.
    pub(super) fn download_lock(&self, layer: &str, source: &str) -> io::Result<File> {
        let directory = self.layout.grants().join(layer);
        fs::create_dir_all(&directory)?;
        File::create(directory.join(short_name(&[source])).with_extension("lock"))
    }

    /// Notes that a layer was downloaded and verified.
    pub(super) fn grant_layer(&self, layer: &str, grants: &[Grant]) -> io::Result<()> {
        let directory = self.layout.grants().join(layer);
        grants
            .iter()
            .try_for_each(|grant| fs::write(directory.join(grant.as_str()), ""))
    }

    /// Forgets the images that were not used for this long, and moves the layers that only they had to the trash. Returns how
    /// many layers those are.
    pub(super) fn sweep(&self, unused_for: Duration) -> io::Result<usize> {
        let Some(store) = if_exists(self.layout.open())? else {
            return Ok(0);
        };
        store.lock()?;
        let used = self.mark(unused_for)?;
        for path in list(&self.layout.names())?
            .iter()
            .map(|name| self.layout.names().join(name))
        {
            if !read_record(&path)?.is_some_and(|record| stack_path(&self.layout, &record.layers).exists()) {
                fs::remove_file(path)?;
            }
        }
        let unused = |directory: PathBuf| -> io::Result<Vec<_>> {
            let names = list(&directory)?.into_iter().filter(|name| !used.contains(name));
            Ok(names.map(|name| directory.join(name)).collect())
        };
        unused(self.layout.grants())?
            .iter()
            .try_for_each(fs::remove_dir_all)?;
        let layers = unused(self.layout.layers())?;
        layers
            .iter()
            .try_for_each(|layer| self.layout.move_to_trash(layer))?;
        Ok(layers.len())
    }

    /// Removes the unused stacks. Returns the layers of the others.
    fn mark(&self, unused_for: Duration) -> io::Result<BTreeSet<String>> {
        let mut used = BTreeSet::new();
        for path in list(&self.layout.stacks())?
            .iter()
            .map(|name| self.layout.stacks().join(name))
        {
            let stack = File::open(&path)?;
            let is_locked = !try_lock(&stack)?;
            stack.unlock()?;
            match self.now.duration_since(stack.metadata()?.modified()?) {
                Ok(age) if !is_locked && age >= unused_for => {
                    fs::remove_file(path)?;
                    continue;
                }
                Ok(_) if !is_locked => {}
                // It is in use, or the wall clock went back.
                _ => stack.set_modified(self.now)?,
            }
            used.extend(
                String::from_utf8_lossy(&fs::read(path)?)
                    .lines()
                    .map(str::to_owned),
            );
        }
        Ok(used)
    }

    /// Marks a stack as used now. Its file is written in place, since containers hold locks on it. All writers write the same.
    fn touch_stack(&self, layers: &[String]) -> io::Result<File> {
        let path = stack_path(&self.layout, layers);
        let mut stack = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)?;
        let content = layers.join("\n").into_bytes();
        if fs::read(path)? != content {
            stack.write_all(&content)?;
        }
        stack.set_modified(self.now)?;
        Ok(stack)
    }

    fn record_path(&self, key: &str) -> PathBuf {
        self.layout.names().join(short_name(&[key]))
    }
}

/// The name of the top layer stands for all below it.
fn stack_path(layout: &Layout, layers: &[String]) -> PathBuf {
    layout
        .stacks()
        .join(layers.first().expect("images and records have layers"))
}

/// A damaged record counts as missing, so the next pull replaces it.
fn read_record(path: &Path) -> io::Result<Option<Record>> {
    let record = if_exists(fs::read(path))?.and_then(|bytes| serde_json::from_slice::<Record>(&bytes).ok());
    Ok(record.filter(|record| !record.layers.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_0_4_0_is_read() {
        let released = r#"{"id": "i", "layers": ["l"], "grants": ["everyone"], "config":
            {"entrypoint": [], "cmd": [], "env": [], "user": "", "working_dir": "", "stop_signal": "", "volumes": []}}"#;
        let record: Record = serde_json::from_str(released).unwrap();
        assert_eq!(record.grants, [Grant::everyone()]);
        assert_eq!(record.config.platform_mismatch(), None);
    }
}
