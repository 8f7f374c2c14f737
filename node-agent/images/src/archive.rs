//! Finds images in archives of `docker save` and in OCI archives. No file of an archive is written under its own name.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use serde::Deserialize;
use tar::EntryType;

use crate::digest::Digest;
use crate::failure::Failure;
use crate::layout::Layout;
use crate::manifest::{Blob, Contents, DOCUMENT_BYTES_MAX, Descriptor, Document, NESTING_MAX};
use crate::name::full_name;
use crate::platform::Machine;
use crate::unpack::compression::{CHUNK_BYTES, Compression, decompress};
use crate::unpack::entries::{Entries, components};
use crate::unpack::limits::{DiskReserve, Limited, unpacked_bytes_max};

/// How much memory the names and documents of an archive may take.
const INDEX_BYTES_MAX: usize = 32 << 20;

/// The table of contents of an archive, and its JSON documents.
pub(crate) struct Archive {
    files: BTreeMap<Vec<u8>, Member>,
    /// `docker save` writes a layer that repeats as a link.
    links: BTreeMap<Vec<u8>, Vec<u8>>,
}

struct Member {
    /// In the uncompressed archive.
    offset: u64,
    size: u64,
    /// Empty unless it looks like JSON.
    document: Vec<u8>,
}

/// An image, and where its layers are.
pub(crate) struct ArchivedImage {
    /// The digest of its configuration.
    pub(crate) id: Digest,
    pub(crate) contents: Contents,
    /// One for each layer.
    pub(crate) offsets: Vec<u64>,
}

/// An entry of Docker's manifest.json.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An image as the archive lists it.
enum Listed {
    Docker(Saved),
    Oci(Descriptor),
}

impl Archive {
    /// Reads the whole file, which may be compressed. Blocks.
    pub(crate) fn scan(mut file: &File) -> io::Result<Self> {
        file.rewind()?;
        let mut content = decompress(Box::new(file))?;
        let mut entries = Entries::new(&mut content, unpacked_bytes_max(file.metadata()?.len()));
        let (mut files, mut links, mut index_bytes) = (BTreeMap::new(), BTreeMap::new(), 0);
        while let Some(entry) = entries.next_entry()? {
            let mut document = Vec::new();
            if entry.size <= DOCUMENT_BYTES_MAX as u64 {
                entries.read_to_end(&mut document)?;
            }
            if !matches!(document.trim_ascii_start().first(), Some(b'{' | b'[')) {
                document = Vec::new();
            }
            index_bytes += size_of::<Member>() + 2 * entry.path.len() + entry.link.len() + document.len();
            if index_bytes > INDEX_BYTES_MAX {
                return Err(io::Error::other(
                    "the archive has too many files; save fewer images in one archive",
                ));
            }
            let path = normal(&entry.path);
            match entry.kind {
                EntryType::Regular => drop(files.insert(
                    path,
                    Member {
                        offset: entry.offset,
                        size: entry.size,
                        document,
                    },
                )),
                EntryType::Symlink => {
                    drop(links.insert(path, normal(&[entry.path, entry.link].join(b"/../".as_slice()))));
                }
                EntryType::Link => drop(links.insert(path, normal(&entry.link))),
                _ => {}
            }
        }
        Ok(Self { files, links })
    }

    /// The full names of its images, sorted.
    pub(crate) fn names(&self) -> Result<Vec<String>, Failure> {
        let names: BTreeSet<_> = self.list()?.iter().flat_map(Listed::names).collect();
        Ok(names.into_iter().collect())
    }

    /// The image with this full name. If no image has that name, an archive's only image is taken.
    pub(crate) fn image(&self, name: &str) -> Result<ArchivedImage, Failure> {
        let image = self.choose(self.list()?, name)?;
        if image.contents.config.platform_mismatch().is_none() {
            return Ok(image);
        }
        // Docker lists only its own platform in manifest.json. index.json has all platforms, even those whose layers were not saved.
        let for_this_machine = self.list_index().and_then(|listed| self.choose(listed, name));
        Ok(for_this_machine.unwrap_or(image))
    }

    fn choose(&self, mut listed: Vec<Listed>, name: &str) -> Result<ArchivedImage, Failure> {
        if listed.len() > 1 {
            listed.retain(|image| image.names().iter().any(|other| other == name));
        }
        if listed.is_empty() {
            return Err(Failure::other(format!("the archive has no image {name}")));
        }
        let mut index = Vec::new();
        for image in listed {
            match image {
                Listed::Docker(saved) => {
                    return self.assemble(&saved.config, &saved.layers.unwrap_or_default());
                }
                Listed::Oci(descriptor) => index.push(descriptor),
            }
        }
        let path = |digest: &Digest| format!("blobs/{}", digest.to_string().replace(':', "/"));
        for _ in 0..NESTING_MAX {
            match Document::parse(&self.member(&path(&Machine::this().choose(&index)?))?.document)? {
                Document::Index(inner) => index = inner,
                Document::Manifest { config, layers } => {
                    config.check(&self.member(&path(&config))?.document)?;
                    let layers: Vec<_> = layers.iter().map(|layer| path(&layer.digest)).collect();
                    return self.assemble(&path(&config), &layers);
                }
            }
        }
        Err(Failure::other("the indexes of the image are nested too deeply"))
    }

    fn list(&self) -> Result<Vec<Listed>, Failure> {
        if let Ok(manifest) = self.member("manifest.json") {
            let saved: Vec<Saved> = serde_json::from_slice(&manifest.document)
                .map_err(|error| Failure::other(error).within("manifest.json is not valid"))?;
            return Ok(saved.into_iter().map(Listed::Docker).collect());
        }
        self.list_index()
    }

    fn list_index(&self) -> Result<Vec<Listed>, Failure> {
        if let Ok(index) = self.member("index.json")
            && let Document::Index(index) = Document::parse(&index.document)?
        {
            return Ok(index.into_iter().map(Listed::Oci).collect());
        }
        Err(Failure::other(
            "the archive has neither manifest.json nor index.json; create it with `docker save`, not `docker export`",
        ))
    }

    fn assemble(&self, config: &str, layers: &[String]) -> Result<ArchivedImage, Failure> {
        let config = &self.member(config)?.document;
        let layers = layers
            .iter()
            .map(|path| self.member(path))
            .collect::<Result<Vec<_>, _>>()?;
        let blobs = layers.iter().map(|layer| Blob {
            digest: None,
            size: layer.size,
        });
        Ok(ArchivedImage {
            id: Digest::of(config),
            contents: Contents::new(config, blobs.collect())?,
            offsets: layers.iter().map(|layer| layer.offset).collect(),
        })
    }

    fn member(&self, path: &str) -> Result<&Member, Failure> {
        let key = normal(path.as_bytes());
        let member = self.files.get(self.links.get(&key).unwrap_or(&key));
        member.ok_or_else(|| Failure::other(format!("the archive lacks the file {path}")))
    }
}

impl Listed {
    fn names(&self) -> Vec<String> {
        let names: Vec<_> = match self {
            Self::Docker(saved) => saved.repo_tags.iter().flatten().collect(),
            Self::Oci(descriptor) => {
                let annotation = |key| descriptor.annotations.as_ref()?.get(key);
                // This annotation often has only a tag.
                let reference =
                    annotation("org.opencontainers.image.ref.name").filter(|name| name.contains([':', '/']));
                annotation("io.containerd.image.name")
                    .or(reference)
                    .into_iter()
                    .collect()
            }
        };
        names
            .into_iter()
            .filter_map(|name| full_name(name).ok())
            .collect()
    }
}

fn normal(path: &[u8]) -> Vec<u8> {
    components(path).unwrap_or_default().join(&b'/')
}

/// Opens an archive so that its layers can be read in any order. A compressed one is copied for that. Blocks.
pub(crate) fn open_uncompressed(path: &Path, layout: &Layout) -> io::Result<File> {
    let (file, mut start) = (File::open(path)?, [0; 4]);
    let count = file.read_at(&mut start, 0)?;
    if Compression::of(&start[..count]) == Compression::None {
        return Ok(file);
    }
    let mut content = Limited::new(
        decompress(Box::new(&file))?,
        unpacked_bytes_max(file.metadata()?.len()),
    );
    let (mut copy, mut reserve) = (layout.temporary_file()?, DiskReserve::of(&layout.root));
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let count = content.read(&mut buffer)?;
        if count == 0 {
            return Ok(copy);
        }
        reserve.make_sure_of(count as u64)?;
        copy.write_all(&buffer[..count])?;
    }
}

#[cfg(test)]
mod tests {
    use bosun_images_testing::{Layer, TestImage, digest, gzip};
    use serde_json::json;

    use super::*;

    fn scan(bytes: &[u8]) -> Result<Archive, Failure> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        Ok(Archive::scan(&file)?)
    }

    #[test]
    fn both_formats_give_the_same_image() {
        let image = TestImage::new()
            .layer(Layer::new().file("a", 0o644, "1"))
            .cmd(&["run"]);
        for bytes in [
            image.docker_archive("app"),
            image.oci_archive("app"),
            gzip(&image.docker_archive("app")),
        ] {
            let archive = scan(&bytes).unwrap();
            assert_eq!(archive.names().unwrap(), ["docker.io/library/app:latest"]);
            let found = archive.image("docker.io/library/app:latest").unwrap();
            assert_eq!(found.id, Digest::of(&image.config()));
            assert_eq!(found.contents.config.cmd, ["run"]);
        }
    }

    #[test]
    fn links_lead_only_to_files_of_the_archive() {
        let manifest = r#"[{"Config": "c", "RepoTags": ["a.b/in:1"], "Layers": ["2/l"]},
            {"Config": "c", "RepoTags": ["a.b/out:1"], "Layers": ["3/l"]}]"#;
        let files = Layer::new()
            .file("./1/l", 0o644, "layer")
            .symlink("2/l", "../1/l")
            .symlink("3/l", "/etc/passwd")
            .file("c", 0o644, TestImage::new().layer(Layer::new()).config())
            .file("manifest.json", 0o644, manifest);
        let archive = scan(&files.tar()).unwrap();
        assert_eq!(archive.image("a.b/in:1").unwrap().offsets, [512]);
        assert_eq!(
            archive.image("a.b/out:1").err().unwrap().message,
            "the archive lacks the file 3/l"
        );
        assert_eq!(
            archive.image("a.b/no:1").err().unwrap().message,
            "the archive has no image a.b/no:1"
        );
    }

    #[test]
    fn other_files_are_refused() {
        let problem = |bytes: &[u8]| {
            scan(bytes)
                .and_then(|archive| archive.names())
                .unwrap_err()
                .message
        };
        assert!(problem(b"FROM debian").starts_with("not a valid tar archive"));
        assert!(problem(&Layer::new().file("bin/sh", 0o755, "").tar()).ends_with("`docker export`"));
    }

    #[test]
    fn the_platform_of_the_node_wins_if_it_was_saved() {
        let native = TestImage::new().layer(Layer::new());
        let manifest = native.manifest().to_string();
        let foreign = json!({"architecture": "s390x", "rootfs": {"diff_ids": [digest(b"")]}});
        let index = json!({"schemaVersion": 2, "manifests": [
            {"digest": digest(manifest.as_bytes()), "size": 1, "platform": {"os": "linux", "architecture": std::env::consts::ARCH}},
        ]});
        let mut files = Layer::new()
            .file("manifest.json", 0o644, r#"[{"Config": "c", "Layers": ["l"]}]"#)
            .file("c", 0o644, foreign.to_string())
            .file("l", 0o644, "")
            .file("index.json", 0o644, index.to_string());
        let chosen = |files: &Layer| scan(&files.tar()).unwrap().image("app").unwrap();
        for blob in [manifest.into_bytes(), native.config(), native.blobs()[0].clone()] {
            assert_eq!(chosen(&files).contents.config.architecture, "s390x");
            files = files.file(&format!("blobs/{}", digest(&blob).replace(':', "/")), 0o644, blob);
        }
        assert_eq!(chosen(&files).id, Digest::of(&native.config()));
    }
}
