//! Owns `bosun backup`: a file from which a lost cluster can be restored, and the key that it is encrypted with.

use super::daily_backups;
use anyhow::{Context as _, Error, Result};
use bosun_commands::command_context::CommandContext;
use bosun_commands::failure::UsageError;
use bosun_commands::output::terminal::print_line;
use bosun_commands::verbs::volume::facts::last_backup;
use bosun_control_plane::{Backup, BackupWriter};
use bosun_core::kinds::persistent_volume;
use bosun_core::volumes::{ClaimFacts, lines};
use bosun_host::OpenMode;
use bosun_identity::BackupKey;
use bosun_proto::core_v1::PersistentVolume;
use bosun_proto::images::image_of;
use bosun_proto::{Kind, Resource as _};
use clap::Args as ClapArgs;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use url::Url;

/// The arguments of `backup`.
#[derive(Debug, ClapArgs)]
pub struct Args {
    /// Where to write the backup. Once it is complete, it replaces an earlier backup of the same cluster, and no other file
    #[arg(value_name = "FILE", required_unless_present_any = ["daily", "no_daily"], conflicts_with_all = ["daily", "no_daily"])]
    file: Option<PathBuf>,
    /// The key that encrypts it. If there is no such file, the command makes one. Use it for all backups, and keep it in another place
    /// [default: FILE.key, if that exists; with --daily, /etc/bosun/backup.key]
    #[arg(long, value_name = "KEYFILE")]
    key: Option<PathBuf>,
    /// Make no backup, but check whether the one in FILE is complete and can be restored
    #[arg(long, conflicts_with_all = ["daily", "no_daily"])]
    check: bool,
    /// Let each server make a backup now and each day, and keep seven
    #[arg(long)]
    daily: bool,
    /// Also copy the daily backups there: a directory that all servers share, or s3://BUCKET/FOLDER. The servers get this command's variables
    /// or profile of the AWS tools
    #[arg(long, value_name = "URL", requires = "daily", conflicts_with_all = ["file", "no_daily"], value_parser = crate::setup::archive::parse)]
    to: Option<Url>,
    /// Turn the daily backups off
    #[arg(long, conflicts_with = "daily")]
    no_daily: bool,
}

impl Args {
    /// Whether a server has to send something.
    pub fn needs_server(&self) -> bool {
        !self.check
    }
}

/// Makes or checks a backup.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    match args.file {
        Some(file) if args.check => check(context, &file, &key_file_of(&file, args.key)),
        Some(file) => {
            let key_file = args.key.map_or_else(|| existing_key_file(context, &file), Ok)?;
            make(context, &file, &key_file).await
        }
        None if args.no_daily => daily_backups::turn_off(&context.client()?).await,
        None => {
            let key_file = args.key.unwrap_or_else(|| daily_backups::KEY_FILE.into());
            let backups =
                daily_backups::turn_on(context, &context.client()?, &key_file, args.to.as_ref()).await?;
            Ok(print_line(&daily_backups::advice(&backups, &key_file))?)
        }
    }
}

/// Where the key of a backup is, if the command line does not say it.
pub(crate) fn key_file_of(backup: &Path, given: Option<PathBuf>) -> PathBuf {
    given.unwrap_or_else(|| {
        let mut path = backup.as_os_str().to_owned();
        path.push(".key");
        path.into()
    })
}

/// The key beside a backup. A new key is never put there unasked, because everybody who can read that directory would control the cluster.
fn existing_key_file(context: &CommandContext, backup: &Path) -> Result<PathBuf> {
    let key_file = key_file_of(backup, None);
    if BackupKey::read(&*context.host.disk, &key_file)?.is_none() {
        let message = format!(
            "cannot write {}, because no file is named for its key. Add --key KEYFILE, in another place than the backup: anybody who \
             has both controls the cluster. If KEYFILE does not exist, it is created. After `bosun cluster init`, use --key {}",
            backup.display(),
            daily_backups::KEY_FILE
        );
        return Err(UsageError::new(message).into());
    }
    Ok(key_file)
}

async fn make(context: &CommandContext, file: &Path, key_file: &Path) -> Result<()> {
    if file == key_file {
        let message = "--key names the file of the backup; the key needs a file of its own";
        return Err(UsageError::new(message).into());
    }
    let disk = &*context.host.disk;
    let known_key = BackupKey::read(disk, key_file)?;
    let is_new_key = known_key.is_none();
    let client = context.client()?;
    let mut parts = client.backup().await?;
    let head = parts.next().await?.context("the server has sent no backup")?;
    let daily = daily_backups::settings(&client).await.ok().flatten();
    // A team keeps one key elsewhere, so all its backups should need that one.
    let daily_key = || daily_backups::keyring_in(&head)?.backup_key(&daily.as_ref()?.key_id);
    let key = known_key
        .or_else(daily_key)
        .map_or_else(BackupKey::generate, Ok)?;
    if daily.is_some_and(|daily| daily.key_id != key.id()) {
        context.terminal.warning(&format!(
            "{} is not the key of the daily backups, so keep both keys",
            key_file.display()
        ));
    }
    let mut writer = BackupWriter::begin(&context.host, file, &key, &head)?;
    if is_new_key {
        // Before the backup gets its name, because nobody can read it without the key. But not if it cannot be written at all: the next
        // attempt would take this key for one that the user knows already.
        key.write(disk, key_file)?;
    }
    while let Some(part) = parts.next().await? {
        writer.add(&part)?;
    }
    let sealed = writer.seal()?;
    let written = Backup::read(&context.host, sealed.draft(), key_file);
    keep_foreign_backup(context, file, key_file, written.as_ref().ok())?;
    sealed.publish()?;
    let (file, key_file) = (file.display(), key_file.display());
    let outcome = if is_new_key {
        format!(
            "The backup is in {file}, and its key in {key_file}. Keep the key in another place: without it the backup is worthless, and \
             anybody who has both controls the cluster."
        )
    } else {
        format!("The backup is in {file}. Its key is still that in {key_file}.")
    };
    print_line(&outcome)?;
    match written {
        Ok(backup) => tell_what_is_missing(context, &backup),
        // This program can save the backup of a newer server, but not read it.
        Err(problem) => context.terminal.warning(&format!(
            "cannot list the volumes and images that the backup lacks: {problem}"
        )),
    }
    Ok(())
}

/// Renames the backup in `file`, unless it is certainly an earlier one of the same line of history as `new`.
fn keep_foreign_backup(
    context: &CommandContext,
    file: &Path,
    key_file: &Path,
    new: Option<&Backup>,
) -> Result<()> {
    let disk = &*context.host.disk;
    let exists = |path: &Path| disk.open(path, OpenMode::Read).is_ok();
    let line_of = |backup: &Backup| lines::all(backup.state());
    if !exists(file)
        || new.is_some_and(|new| {
            Backup::read(&context.host, file, key_file).is_ok_and(|old| line_of(&old) == line_of(new))
        })
    {
        return Ok(());
    }
    let mut names = (1..u32::MAX).map(|number| file.with_added_extension(format!("kept-{number}")));
    let kept = names
        .find(|name| !exists(name))
        .context("the directory has too many files")?;
    disk.rename(file, &kept)
        .with_context(|| format!("cannot rename {}", file.display()))?;
    context.terminal.warning(&format!(
        "{} was a backup of another cluster, from before a restore, or unreadable with this key. It is kept as {}",
        file.display(),
        kept.display()
    ));
    Ok(())
}

fn check(context: &CommandContext, file: &Path, key_file: &Path) -> Result<()> {
    let backup = Backup::read(&context.host, file, key_file).map_err(Error::msg)?;
    print_line(&format!(
        "{} can be restored. It has {} objects as they were at {}.",
        file.display(),
        backup.count_objects(),
        backup.time
    ))?;
    tell_what_is_missing(context, &backup);
    Ok(())
}

/// Names the volumes and loaded images, of which a backup has only the objects. Scripts read standard output, so these are notes.
fn tell_what_is_missing(context: &CommandContext, backup: &Backup) {
    let state = backup.state();
    let claims = ClaimFacts::all(state, None, &BTreeMap::new())
        .into_iter()
        .map(|facts| {
            let node = facts
                .node
                .as_ref()
                .map_or_else(String::new, |node| format!(" on node {node}"));
            format!(
                "claim {}/{}{node}, last backup: {}",
                facts.namespace,
                facts.name,
                last_backup(&facts, context.now())
            )
        });
    let volumes = state
        .all::<PersistentVolume>(None)
        .filter(|volume| persistent_volume::status(volume).phase != persistent_volume::phase::BOUND)
        .map(|volume| format!("volume {}, which has no claim", volume.metadata().name));
    let images = state.list(Kind::LoadedImage, None).map(|image| {
        let metadata = image.metadata();
        format!(
            "loaded image {} in namespace {}; keep its archive",
            image_of(&metadata.name),
            metadata.namespace
        )
    });
    for (index, line) in claims.chain(volumes).chain(images).enumerate() {
        if index == 0 {
            context.terminal.note("The backup does not hold the data of:");
        }
        context.terminal.note(&format!("  {line}"));
    }
}
