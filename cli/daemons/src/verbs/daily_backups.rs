//! Owns `bosun backup --daily`: turns on the backups that each server makes by itself.

use crate::setup::aws_profile;
use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{Client, PatchKind};
use bosun_commands::command_context::CommandContext;
use bosun_commands::output::terminal::print_line;
use bosun_commands::verbs::servers::is_silent;
use bosun_core::daily_backups::{
    BACKUP_DESTINATION_ANNOTATION, BACKUP_KEY_ANNOTATION, DailyBackups, LAST_ANNOTATION, RESULT_PREFIX,
    STORE_SECRET, STORE_VARIABLES, results,
};
use bosun_identity::{BackupKey, Keyring};
use bosun_proto::core_v1::{Namespace, Secret};
use bosun_proto::log::BackupHead;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Key, Kind, Object};
use prost::Message as _;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use url::Url;

/// Where people find the key of the daily backups.
pub(super) const KEY_FILE: &str = "/etc/bosun/backup.key";
/// How long the first backup may take.
const FIRST_BACKUP_MAX: Duration = Duration::from_mins(2);
const POLL_PAUSE: Duration = Duration::from_millis(250);

/// `None` if daily backups are off.
pub(super) async fn settings(client: &Client) -> Result<Option<DailyBackups>> {
    Ok(DailyBackups::in_namespace(
        &*client.get_as::<Namespace>("", SETTINGS_NAMESPACE).await?,
    ))
}

/// The keyring in the first part of a backup. `None` if the server has none.
pub(super) fn keyring_in(head: &[u8]) -> Option<Keyring> {
    Keyring::decode(&BackupHead::decode(head).ok()?.keyring, Path::new("")).ok()
}

/// Turns the backups on, and waits for one of each server that answers. Without a new `destination`, the present one stays.
pub(super) async fn turn_on(
    context: &CommandContext,
    client: &Client,
    key_file: &Path,
    destination: Option<&Url>,
) -> Result<DailyBackups> {
    let present = settings(client).await?;
    let key = choose_key(context, client, key_file, present.as_ref()).await?;
    if destination.is_some_and(|url| url.scheme() != "file") {
        store_variables(context, client).await?;
    }
    let destination = destination
        .map(Url::to_string)
        .or(present.and_then(|present| present.destination));
    let mut annotations = json!({
        BACKUP_KEY_ANNOTATION: key.id(),
        BACKUP_DESTINATION_ANNOTATION: destination.unwrap_or_default(),
        LAST_ANNOTATION: null,
    });
    // Each server then makes a backup at once.
    for id in results(&*client.get_as::<Namespace>("", SETTINGS_NAMESPACE).await?).keys() {
        annotations[format!("{RESULT_PREFIX}{id}")] = Value::Null;
    }
    annotate(client, annotations).await?;
    wait_for_backup(client).await
}

/// Turns the backups off. Their files stay.
pub(super) async fn turn_off(client: &Client) -> Result<()> {
    annotate(
        client,
        json!({BACKUP_KEY_ANNOTATION: "", BACKUP_DESTINATION_ANNOTATION: ""}),
    )
    .await?;
    Ok(print_line(
        "The servers make no more daily backups. The earlier ones stay.",
    )?)
}

/// What is left to do once the backups are on.
pub(super) fn advice(backups: &DailyBackups, key_file: &Path) -> String {
    let copies = backups.destination.as_ref().map_or_else(
        || ". To copy them to another place, run `bosun backup --daily --to URL`".to_owned(),
        |destination| format!(", and copies them to {destination}"),
    );
    format!(
        "Each server keeps seven daily backups in backups/ of its data directory{copies}.\nKeep a copy of {} elsewhere, apart from the \
         backups: nobody can read them without it.",
        key_file.display()
    )
}

/// The key in the file, which a server gets if need be. Without that file, it is the cluster's key, and the file is written.
async fn choose_key(
    context: &CommandContext,
    client: &Client,
    file: &Path,
    present: Option<&DailyBackups>,
) -> Result<BackupKey> {
    let disk = &*context.host.disk;
    let head = client.backup().await?.next().await?.unwrap_or_default();
    let keyring =
        keyring_in(&head).context("the servers have no keyring, so they cannot keep a key for backups")?;
    let present_id = present.map(|present| present.key_id.as_str());
    if let Some(key) = BackupKey::read(disk, file)? {
        ensure!(
            present_id.is_none_or(|id| id == key.id()),
            "the daily backups have another key than {}. To get theirs, name a new file with --key. To change it, first run `bosun backup \
             --no-daily`",
            file.display()
        );
        if keyring.backup_key(&key.id()).is_none() {
            client.adopt_backup_key(&key).await?;
        }
        return Ok(key);
    }
    let key = match present_id {
        None => keyring.default_backup_key(),
        Some(id) => keyring
            .backup_key(id)
            .context("this server lacks the key of the daily backups; name its file with --key")?,
    };
    key.write(disk, file)
        .context("cannot write the key; name another file with --key")?;
    Ok(key)
}

/// Gives the servers the settings of AWS that this command has. Without any, they keep those from before.
async fn store_variables(context: &CommandContext, client: &Client) -> Result<()> {
    let mut variables = aws_profile::of_process(&context.environment, &*context.host.disk)?;
    variables.retain(|(name, _)| STORE_VARIABLES.contains(&name.as_str()));
    if variables.is_empty() {
        return Ok(());
    }
    let secret = Object::from(Secret {
        metadata: Some(ObjectMeta {
            namespace: SETTINGS_NAMESPACE.into(),
            name: STORE_SECRET.into(),
            ..ObjectMeta::default()
        }),
        data: variables
            .into_iter()
            .map(|(name, value)| (name, value.into()))
            .collect(),
        ..Secret::default()
    });
    match client.create(&secret, false).await {
        Err(error) if error.is_already_exists() => client.update(&secret, false).await?,
        created => created?,
    };
    Ok(())
}

async fn annotate(client: &Client, annotations: Value) -> Result<()> {
    let key = Key::new(Kind::Namespace, "", SETTINGS_NAMESPACE);
    let patch = json!({"metadata": {"annotations": annotations}});
    client.patch(&key, PatchKind::Merge, &patch, false).await?;
    Ok(())
}

async fn wait_for_backup(client: &Client) -> Result<DailyBackups> {
    let begun = Instant::now();
    while begun.elapsed() < FIRST_BACKUP_MAX {
        let namespace = client.get_as::<Namespace>("", SETTINGS_NAMESPACE).await?;
        let backups =
            DailyBackups::in_namespace(&namespace).context("somebody has turned the daily backups off")?;
        if let Some(failure) = &backups.failure {
            bail!(
                "the daily backups are on, but one has failed: {failure}. Fix that, and run this command again"
            );
        }
        let (servers, done) = (client.servers().await?.servers, results(&namespace));
        let mut answering = servers.iter().filter(|server| !is_silent(server)).peekable();
        if answering.peek().is_some() && answering.all(|server| done.contains_key(&server.server_id)) {
            return Ok(backups);
        }
        sleep(POLL_PAUSE).await;
    }
    bail!(
        "the daily backups are on, but not every server has made one yet. Rehearsals make none; see `bosun status`"
    )
}
