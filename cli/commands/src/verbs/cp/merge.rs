//! Moves a download to its place, by the rules of `cp -r`. Blocks. `receive.sh` does the same for an upload.
#![expect(
    clippy::disallowed_methods,
    reason = "the user's files have links and modes, which the host's disk does not know"
)]

use anyhow::{Context as _, Result, ensure};
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, symlink,
};
use std::path::Path;

/// The bits of a mode that allow the owner everything.
const OWNER_BITS: u32 = 0o700;
/// New files get the group of a folder that has this bit.
const SETGID_BIT: u32 = 0o2000;

/// Moves `source` to `target`. Follows no link out of the folder `bound`, because an earlier download may have made the link.
pub(super) fn merge(source: &Path, target: &Path, bound: &Path) -> Result<()> {
    let context = || target.display().to_string();
    let found = fs::symlink_metadata(source)?;
    let existing = fs::symlink_metadata(target).ok();
    if found.is_symlink() {
        if existing.is_some() {
            fs::remove_file(target).with_context(context)?;
        }
        return symlink(fs::read_link(source)?, target).with_context(context);
    }
    if found.is_file() {
        let is_link = existing.as_ref().is_some_and(Metadata::is_symlink);
        ensure!(
            !is_link || target.canonicalize().is_ok_and(|path| path.starts_with(bound)),
            "{} is a link to no file in {}; remove the link, or name its target as the destination",
            target.display(),
            bound.display()
        );
        if existing.is_none() && is_like_a_new_file(&found, target)? && fs::rename(source, target).is_ok() {
            return Ok(());
        }
        return write_in_place(source, &found, target).with_context(context);
    }
    // A read-only folder can be neither emptied nor filled.
    let mode = found.mode() & 0o777 | OWNER_BITS;
    fs::set_permissions(source, Permissions::from_mode(mode))?;
    let is_new = !existing.as_ref().is_some_and(Metadata::is_dir);
    if is_new {
        fs::DirBuilder::new()
            .mode(mode)
            .create(target)
            .with_context(context)?;
    }
    // Like cp, go on with the other files.
    let mut failures = Vec::new();
    for entry in source.read_dir()? {
        let entry = entry?;
        let merged = merge(&entry.path(), &target.join(entry.file_name()), bound);
        failures.extend(merged.err().map(|error| format!("{error:#}")));
    }
    let added = OWNER_BITS & !found.mode();
    if is_new && added != 0 {
        fs::set_permissions(target, Permissions::from_mode(target.metadata()?.mode() & !added))?;
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Whether a file has one name, and the group that it would get if it were created at `target`.
fn is_like_a_new_file(found: &Metadata, target: &Path) -> io::Result<bool> {
    let folder = target.parent().unwrap_or(target).metadata()?;
    Ok(found.nlink() == 1 && (folder.mode() & SETGID_BIT == 0 || folder.gid() == found.gid()))
}

/// An existing file keeps its mode, its owner and its other names.
fn write_in_place(source: &Path, found: &Metadata, target: &Path) -> io::Result<()> {
    let mut content = File::open(source)?;
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(found.mode() & 0o777)
        .open(target)?;
    io::copy(&mut content, &mut file)?;
    if let Err(error) = file.set_modified(found.modified()?) {
        tracing::debug!(%error, "only the owner may set the time of a file");
    }
    fs::remove_file(source)
}
