//! Writes layers entry by entry. It checks nothing, so it also writes layers that have to be refused.

use std::io::Write as _;
use std::process::Command;

use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use tar::{EntryType, Header};

/// The tar archive of a layer.
#[derive(Clone, Debug, Default)]
pub struct Layer {
    bytes: Vec<u8>,
    /// The bytes were given, and get no end marker.
    is_complete: bool,
    owner: (u32, u32),
    modified: u64,
    /// For the next entry.
    records: Vec<u8>,
}

impl Layer {
    /// An empty layer.
    pub fn new() -> Self {
        Self::default()
    }

    /// Exactly these bytes.
    pub fn from_tar(bytes: impl Into<Vec<u8>>) -> Self {
        Self {
            bytes: bytes.into(),
            is_complete: true,
            ..Self::default()
        }
    }

    /// The machine's busybox with all its commands in /bin, /tmp, and the users root and nobody.
    pub fn busybox() -> Self {
        let found = Command::new("sh")
            .args(["-c", "command -v busybox && busybox --list"])
            .output()
            .unwrap();
        let found = String::from_utf8(found.stdout).unwrap();
        let mut lines = found.lines();
        let program = lines
            .next()
            .expect("busybox is missing; install the package busybox-static");
        let layer = Self::new()
            .directory("tmp", 0o1777)
            .directory("etc", 0o755)
            .file(
                "etc/passwd",
                0o644,
                "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/home:/bin/false\n",
            )
            .file("etc/group", 0o644, "root:x:0:\nnobody:x:65534:\n")
            .directory("bin", 0o755)
            .file("bin/busybox", 0o755, std::fs::read(program).unwrap());
        lines
            .filter(|name| *name != "busybox")
            .fold(layer, |layer, name| {
                layer.symlink(&format!("bin/{name}"), "busybox")
            })
    }

    /// Sets the owner of the following entries.
    pub fn owner(self, uid: u32, gid: u32) -> Self {
        Self {
            owner: (uid, gid),
            ..self
        }
    }

    /// Sets the modification time of the following entries, in seconds since 1970.
    pub fn modified(self, modified: u64) -> Self {
        Self { modified, ..self }
    }

    /// Gives the next entry a PAX record.
    pub fn pax(mut self, key: &str, value: impl AsRef<[u8]>) -> Self {
        let rest = [b" ", key.as_bytes(), b"=", value.as_ref(), b"\n"].concat();
        let digits = (rest.len() + rest.len().to_string().len()).to_string().len();
        self.records
            .extend((rest.len() + digits).to_string().bytes().chain(rest));
        self
    }

    /// Gives the next entry an extended attribute.
    pub fn xattr(self, name: &str, value: impl AsRef<[u8]>) -> Self {
        self.pax(&format!("SCHILY.xattr.{name}"), value)
    }

    /// Adds a regular file.
    pub fn file(self, path: &str, mode: u32, content: impl AsRef<[u8]>) -> Self {
        self.entry(EntryType::Regular, path, mode, "", content.as_ref())
    }

    /// Adds a directory.
    pub fn directory(self, path: &str, mode: u32) -> Self {
        self.entry(EntryType::Directory, path, mode, "", b"")
    }

    /// Adds a symbolic link.
    pub fn symlink(self, path: &str, target: &str) -> Self {
        self.entry(EntryType::Symlink, path, 0o777, target, b"")
    }

    /// Adds a hard link.
    pub fn hard_link(self, path: &str, target: &str) -> Self {
        self.entry(EntryType::Link, path, 0o755, target, b"")
    }

    /// Removes a path of lower layers.
    pub fn whiteout(self, path: &str) -> Self {
        let (directory, name) = path.rsplit_once('/').unwrap_or((".", path));
        self.file(&format!("{directory}/.wh.{name}"), 0, "")
    }

    /// Removes all that lower layers have in a directory.
    pub fn opaque(self, directory: &str) -> Self {
        self.file(&format!("{directory}/.wh..wh..opq"), 0, "")
    }

    /// Adds an entry of any type.
    pub fn entry(mut self, kind: EntryType, path: &str, mode: u32, target: &str, content: &[u8]) -> Self {
        let mut header = Header::new_ustar();
        let fields = header.as_old_mut();
        for (key, text, field) in [
            ("path", path, &mut fields.name),
            ("linkpath", target, &mut fields.linkname),
        ] {
            match field.get_mut(..text.len()) {
                Some(field) => field.copy_from_slice(text.as_bytes()),
                None => self = self.pax(key, text),
            }
        }
        let records = std::mem::take(&mut self.records);
        if !records.is_empty() {
            self = self.entry(EntryType::XHeader, "pax", 0, "", &records);
        }
        header.set_entry_type(kind);
        header.set_mode(mode);
        header.set_uid(self.owner.0.into());
        header.set_gid(self.owner.1.into());
        header.set_mtime(self.modified);
        header.set_size(content.len() as u64);
        header.set_cksum();
        self.bytes.extend_from_slice(header.as_bytes());
        self.bytes.extend_from_slice(content);
        self.bytes.resize(self.bytes.len().next_multiple_of(512), 0);
        self
    }

    /// The uncompressed archive.
    pub fn tar(&self) -> Vec<u8> {
        let end: &[u8] = if self.is_complete { &[] } else { &[0; 1024] };
        [&self.bytes, end].concat()
    }
}

/// One member of gzip.
pub fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// One frame of zstd.
pub fn zstd(bytes: &[u8]) -> Vec<u8> {
    compress_to_vec(bytes, CompressionLevel::Fastest)
}
