//! Makes this server's daily backups, uploads them, and records the result. [`bosun_core::daily_backups`] decides when, and which ones stay.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bosun_core::daily_backups::{
    self, BACKUP_DESTINATION_ANNOTATION, BACKUP_KEY_ANNOTATION, DailyBackups, LAST_ANNOTATION, RESULT_PREFIX,
    STORE_SECRET, STORE_VARIABLES,
};
use bosun_core::rehearsal;
use bosun_core::volumes::lines;
use bosun_host::Host;
use bosun_identity::BackupKey;
use bosun_proto::api::objects_client::ObjectsClient;
use bosun_proto::api::{self, PatchRequest, patch_request};
use bosun_proto::core_v1::{Namespace, Secret};
use bosun_proto::network::SETTINGS_NAMESPACE;
use bosun_proto::{Kind, Time};
use bosun_raft::{BackupWriter, open_backup};
use http::HeaderMap;
use serde_json::json;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::backups::{BackupParts, Backups};
use crate::api::rest::ForwardedObjects;
use crate::audit::AuditedRequest;
use crate::caller::{Caller, CallsFor, Requester};
use crate::config::OpenStore;
use crate::replica::Replica;

/// The name of the directory with the backups, in the data directory.
pub(crate) const BACKUPS_DIRECTORY: &str = "backups";
/// How often a server reads the settings. `bosun backup --daily` waits for that.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a failure, unless a person has cleared that failure.
const RETRY_PAUSE: Duration = Duration::from_mins(10);
/// The pause after an attempt whose result could not be stored, so that the next one is due at once.
const UNRECORDED_PAUSE: Duration = Duration::from_secs(30);

/// What a server needs for its daily backups.
pub(crate) struct DailyBackupLoop {
    pub(crate) replica: Replica,
    pub(crate) host: Host,
    pub(crate) backups: Backups,
    pub(crate) objects: ForwardedObjects,
    pub(crate) server_name: String,
    pub(crate) directory: PathBuf,
    pub(crate) open_store: Option<OpenStore>,
}

impl DailyBackupLoop {
    /// Runs until `end`.
    pub(crate) async fn run(self, end: CancellationToken) {
        end.run_until_cancelled(Box::pin(self.repeat())).await;
    }

    async fn repeat(self) {
        let mut failed_at: Option<Instant> = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            let snapshot = self.replica.snapshot();
            let settings = DailyBackups::of(&snapshot).filter(|_| !rehearsal::is_on(&snapshot));
            let Some((settings, line)) = settings.zip(lines::all(&snapshot).pop()) else {
                continue;
            };
            drop(snapshot);
            let is_due = match (self.results().get(&self.replica.raft().server_id()), failed_at) {
                (Some(_), Some(time)) => time.elapsed() >= RETRY_PAUSE,
                (Some(failure), None) => {
                    !failure.is_empty() || settings.is_due(&self.files().await, &line, self.replica.now())
                }
                (None, _) => true,
            };
            if is_due && self.replica.raft().is_led() {
                let result = self.back_up(&settings, &line).await;
                match &result {
                    Ok(_) => tracing::info!(directory = %self.directory.display(), "made the daily backup"),
                    Err(why) => tracing::error!(why, "the daily backup has failed; trying again later"),
                }
                failed_at = result.is_err().then(Instant::now);
                if !self.record(&settings, &result).await {
                    sleep(UNRECORDED_PAUSE).await;
                }
            }
        }
    }

    fn results(&self) -> BTreeMap<u64, String> {
        let snapshot = self.replica.snapshot();
        let settings = snapshot.find::<Namespace>("", SETTINGS_NAMESPACE);
        settings
            .map(|found| daily_backups::results(found))
            .unwrap_or_default()
    }

    /// A directory that cannot be read counts as empty. The backup then fails with the reason.
    async fn files(&self) -> Vec<String> {
        let (disk, directory) = (self.host.disk.clone(), self.directory.clone());
        let listed = self
            .host
            .workers
            .run("backups-list", move || disk.list(&directory));
        listed.await.flatten().unwrap_or_default()
    }

    /// Returns the time of the backup.
    async fn back_up(&self, settings: &DailyBackups, line: &str) -> Result<Time, String> {
        let key = self.backups.key(&settings.key_id).await?;
        let now = self.replica.now().whole_seconds();
        let parts = self.backups.make_own().await;
        let parts = parts.map_err(|status| status.message().to_owned())?;
        let name = daily_backups::file_name(line, &self.server_name, now);
        let (host, directory) = (self.host.clone(), self.directory.clone());
        let (file, own_line) = (directory.join(&name), line.to_owned());
        let store = move || {
            host.disk.create_directory(&directory)?;
            write(&host, &file, &key, parts)?;
            for expired in daily_backups::expired(&host.disk.list(&directory)?, &own_line, now) {
                host.disk.remove(&directory.join(expired))?;
            }
            host.disk.read(&file)
        };
        let content = self.host.workers.run("backup-write", store).await;
        let content = content.flatten().map_err(|error| error.to_string())?;
        if let Some(destination) = &settings.destination {
            let uploaded = self.upload(destination, (&name, content), line, now).await;
            uploaded.map_err(|why| format!("the upload to {destination} has failed: {why}"))?;
        }
        Ok(now)
    }

    async fn upload(
        &self,
        destination: &str,
        (name, content): (&str, Vec<u8>),
        line: &str,
        now: Time,
    ) -> Result<(), String> {
        let open = self.open_store.ok_or("this server has no client for it")?;
        let store = open(destination, &self.store_variables())?;
        store.put_file(name, content.into()).await?;
        // A store may allow only additions, and expire the files itself.
        let expire = async {
            for expired in daily_backups::expired(&store.list_files().await?, line, now) {
                store.remove_file(expired).await?;
            }
            Ok::<_, String>(())
        };
        if let Err(why) = expire.await {
            tracing::warn!(destination, why, "cannot remove old backups");
        }
        Ok(())
    }

    fn store_variables(&self) -> Vec<(String, String)> {
        let snapshot = self.replica.snapshot();
        let secret = snapshot.find::<Secret>(SETTINGS_NAMESPACE, STORE_SECRET);
        let variable = |name: &str| {
            let value = String::from_utf8_lossy(secret?.data.get(name)?);
            Some((name.to_owned(), value.trim().to_owned()))
        };
        STORE_VARIABLES.into_iter().filter_map(variable).collect()
    }

    /// Stores the result, unless the settings have changed meanwhile. Returns whether it was stored.
    async fn record(&self, settings: &DailyBackups, result: &Result<Time, String>) -> bool {
        let step = |operation: &str, annotation: &str, value: &str| {
            let path = format!("/metadata/annotations/{}", annotation.replace('/', "~1"));
            json!({"op": operation, "path": path, "value": value})
        };
        let mut patch = vec![step("test", BACKUP_KEY_ANNOTATION, &settings.key_id)];
        let destination = settings.destination.as_deref();
        patch.push(step(
            "test",
            BACKUP_DESTINATION_ANNOTATION,
            destination.unwrap_or_default(),
        ));
        let result_of = |server_id: u64| format!("{RESULT_PREFIX}{server_id}");
        let own = result_of(self.replica.raft().server_id());
        match result {
            Ok(time) => patch.extend([
                step("add", LAST_ANNOTATION, &time.to_string()),
                step("add", &own, ""),
            ]),
            Err(why) => patch.push(step(
                "add",
                &own,
                &format!("on server {}, {why}", self.server_name),
            )),
        }
        // The failure of a server that has left would otherwise stay for ever.
        let members = self.replica.raft().members().servers;
        let has_left = |id: &u64| !members.iter().any(|member| member.server_id == *id);
        for id in self.results().into_keys().filter(has_left) {
            // Another server may remove it first, and the removal of a missing value would fail.
            patch.extend([
                step("add", &result_of(id), ""),
                step("remove", &result_of(id), ""),
            ]);
        }
        let request = PatchRequest {
            kind: api::Kind::from(Kind::Namespace).into(),
            name: SETTINGS_NAMESPACE.into(),
            r#type: patch_request::Type::Json.into(),
            patch: json!(patch).to_string().into(),
            ..PatchRequest::default()
        };
        let itself = Caller::Server(self.replica.raft().server_id());
        let requester = Requester::new(itself, &HeaderMap::new(), AuditedRequest::default());
        let mut objects = ObjectsClient::new(CallsFor::new(requester, self.objects.clone()));
        let stored = Box::pin(objects.patch(request)).await;
        let log = |status: &_| tracing::warn!(%status, "cannot record the result of the daily backup");
        stored.inspect_err(log).is_ok()
    }
}

/// Writes a backup, which gets its name only after it was read back.
fn write(host: &Host, file: &Path, key: &BackupKey, mut parts: BackupParts) -> io::Result<()> {
    let mut writer = BackupWriter::begin(host, file, key, &parts.next().unwrap_or_default())?;
    parts.try_for_each(|part| writer.add(&part))?;
    let sealed = writer.seal()?;
    let (_, mut state) = open_backup(host, sealed.draft(), key)?;
    io::copy(&mut state, &mut io::sink())?;
    sealed.publish()
}
