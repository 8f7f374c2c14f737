//! Owns where manifests come from: files, folders, standard input. Within limits, and with errors that name the file.

use crate::failure::UsageError;
use anyhow::{Context as _, Result, bail};
use bosun_yaml::YamlError;
use std::borrow::Cow;
use std::ffi::OsStr;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The largest manifest file. Far above what people write and below what would hurt to parse.
const FILE_BYTES_MAX: u64 = 16 << 20;
/// The most files one folder may contribute.
const FOLDER_FILES_MAX: usize = 1_000;
/// What a folder's manifests end with.
const EXTENSIONS: &[&str] = &["yaml", "yml", "json"];

/// The text of one file, and the name to call it by.
#[derive(Debug)]
pub(crate) struct Text {
    /// The path as given, or `standard input`.
    pub(crate) source: String,
    /// What is in it, or why that cannot be read.
    pub(crate) text: Result<String, YamlError>,
}

/// Reads everything that `-f` names, in order; `-` is standard input, a folder stands for its manifests.
///
/// # Errors
/// A path that does not exist: it is rather misspelt than to be left out.
pub(crate) fn read_all(paths: &[PathBuf], recursive: bool) -> Result<Vec<Text>> {
    let is_stdin = |path: &&PathBuf| path.as_path() == Path::new("-");
    if paths.iter().filter(is_stdin).count() > 1 {
        return Err(UsageError::new("standard input (-) can be read only once; name it once").into());
    }
    let mut texts = Vec::new();
    for path in paths {
        if is_stdin(&path) {
            texts.push(bounded("standard input", io::stdin().lock()));
        } else if let Some(url) = path
            .to_str()
            .filter(|text| text.starts_with("http://") || text.starts_with("https://"))
        {
            bail!(
                "{url}: manifests are not fetched over the network; try: curl -fsSL {url} | bosun apply -f -"
            );
        } else {
            read_path(path, recursive, &mut texts)?;
        }
    }
    Ok(texts)
}

fn read_path(path: &Path, recursive: bool, texts: &mut Vec<Text>) -> Result<()> {
    let Some(entries) = entries(path)? else {
        let file = open(path);
        if let Err(error) = &file
            && error.kind() == io::ErrorKind::NotFound
        {
            bail!("{}: there is no such file; check the path", path.display());
        }
        texts.push(read_file(path, file));
        return Ok(());
    };
    let before = texts.len();
    read_folder(entries, recursive, texts)?;
    if texts.len() == before {
        bail!(
            "the folder {} holds no manifest (a file ending in .yaml, .yml or .json)",
            path.display()
        );
    }
    Ok(())
}

fn read_folder(entries: Vec<PathBuf>, recursive: bool, texts: &mut Vec<Text>) -> Result<()> {
    for path in entries {
        let is_manifest = path
            .extension()
            .and_then(OsStr::to_str)
            .is_some_and(|end| EXTENSIONS.contains(&end));
        match self::entries(&path)? {
            Some(inner) if recursive => read_folder(inner, recursive, texts)?,
            None if is_manifest => texts.push(read_file(&path, open(&path))),
            Some(_) | None => {}
        }
        if texts.len() > FOLDER_FILES_MAX {
            bail!("more than {FOLDER_FILES_MAX} manifests; apply them in smaller parts");
        }
    }
    Ok(())
}

/// Whether there is something at a path.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests are read once, at the edge, before anything runs"
)]
pub(super) fn exists(path: &Path) -> bool {
    path.exists()
}

/// Whether a folder is at a path.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests are read once, at the edge, before anything runs"
)]
pub(super) fn is_folder(path: &Path) -> bool {
    path.is_dir()
}

/// Whether a file is in a folder or below it, after all symbolic links.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests are read once, at the edge, before anything runs"
)]
pub(super) fn is_below(path: &Path, folder: &Path) -> bool {
    let real = |path: &Path| path.canonicalize().ok();
    real(path)
        .zip(real(folder))
        .is_some_and(|(path, folder)| path.starts_with(folder))
}

/// The content of a file that is no manifest.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests are read once, at the edge, before anything runs"
)]
pub(super) fn read_bytes(path: &Path) -> Result<Vec<u8>> {
    let content = std::fs::read(path);
    content.with_context(|| format!("cannot read {}", path.display()))
}

/// What a folder holds, sorted by name; `None` for anything that is no folder.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests are read once, at the edge, before anything runs"
)]
fn entries(path: &Path) -> Result<Option<Vec<PathBuf>>> {
    if !is_folder(path) {
        return Ok(None);
    }
    let name = || format!("cannot read the folder {}", path.display());
    let mut found = Vec::new();
    for entry in path.read_dir().with_context(name)? {
        found.push(entry.with_context(name)?.path());
    }
    found.sort();
    Ok(Some(found))
}

/// A path may also be a pipe (`<(...)`), which is why the host's positioned reads will not do.
#[expect(
    clippy::disallowed_methods,
    reason = "manifests are read once, at the edge, before anything runs"
)]
fn open(path: &Path) -> io::Result<std::fs::File> {
    std::fs::File::open(path)
}

fn read_file(path: &Path, file: io::Result<impl Read>) -> Text {
    let name = path.display().to_string();
    match file {
        Ok(file) => bounded(&name, file),
        Err(error) => unreadable(&name, format!("cannot be read: {error}")),
    }
}

fn bounded(source: &str, reader: impl Read) -> Text {
    let mut bytes = Vec::new();
    if let Err(error) = reader.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes) {
        return unreadable(source, format!("cannot be read: {error}"));
    }
    if bytes.len() as u64 > FILE_BYTES_MAX {
        let limit = FILE_BYTES_MAX >> 20;
        return unreadable(
            source,
            format!("larger than {limit} MiB, the limit for one manifest; split it"),
        );
    }
    Text {
        source: source.to_owned(),
        text: bosun_yaml::decode(&bytes).map(Cow::into_owned),
    }
}

fn unreadable(source: &str, message: String) -> Text {
    Text {
        source: source.to_owned(),
        text: Err(YamlError::new(1, message)),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the tests need files of their own")]

    use super::*;

    fn message(path: PathBuf) -> String {
        read_all(&[path], false).unwrap_err().to_string()
    }

    #[test]
    fn folders_give_their_manifests_in_order() {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in [
            ("b.yaml", "b"),
            ("a.json", "a"),
            ("notes.txt", "n"),
            ("c.yml", "c"),
        ] {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        std::fs::create_dir(folder.path().join("deep.yaml")).unwrap();
        std::fs::write(folder.path().join("deep.yaml/d.yaml"), "d").unwrap();
        let texts = |recursive| {
            let texts = read_all(&[folder.path().to_owned()], recursive).unwrap();
            texts
                .into_iter()
                .map(|text| text.text.unwrap())
                .collect::<String>()
        };
        assert_eq!(texts(false), "abc");
        assert_eq!(texts(true), "abcd");
    }

    #[test]
    fn what_cannot_be_read_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        assert!(message(path("missing.yaml")).contains("missing.yaml: there is no such file"));
        assert!(message(folder.path().to_owned()).contains("holds no manifest"));
        assert!(message("https://example.org/x.yaml".into()).contains("curl"));
        let twice = read_all(&["-".into(), "-".into()], false).unwrap_err();
        assert!(twice.to_string().contains("only once"), "{twice}");
    }

    #[test]
    fn a_huge_file_is_refused_by_its_size() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("huge.yaml");
        let file = std::fs::File::create(&path).unwrap();
        file.set_len(FILE_BYTES_MAX + 1).unwrap();
        let text = read_all(&[path], false).unwrap().remove(0).text;
        assert!(text.unwrap_err().message.contains("larger than 16 MiB"));
    }
}
