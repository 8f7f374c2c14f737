//! The archive: the whole output of ended containers in an object store, which is a folder that all servers share, or a
//! bucket. Servers never delete output there. The owner of the store decides how long to keep it.
//!
//! An object contains one run of one container. It is called `NAMESPACE/POD/UID/CONTAINER.RUN.log`, and each line
//! begins with its time. The daily backups use such a store, too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::with_causes;
use bosun_host::WallTime;
use bosun_proto::api::Tail as RetainedLog;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::time::timeout;

/// How many objects are written at once for one message of an agent.
const WRITES_MAX: usize = 16;
/// How long the store may take to write the output in one message, or to send the next bytes of a read.
pub(super) const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(8);
/// How long the store may take to write a whole output, beside the time for its bytes.
const WRITE_TIMEOUT: Duration = Duration::from_mins(1);
/// A write that is slower on average stands still. The store's client does not report the progress of a write. It
/// notices a dead link by itself after 30 s (reqwest sets `TCP_USER_TIMEOUT`).
const WRITE_BYTES_PER_SECOND_MIN: u64 = 8 << 10;

/// An object that each server writes when it starts. No namespace can have this name.
const ABOUT: &str = "about.txt";
const ABOUT_TEXT: &str = "Output of containers, written by Bosun: NAMESPACE/POD/UID/CONTAINER.RUN.log\n";

/// Receives the whole output of a run, as long as bytes arrive. An error is for people.
pub(super) type Download = BoxFuture<'static, Result<Bytes, String>>;

/// An object store for the whole output of ended containers. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    root: Path,
}

impl Archive {
    /// Uses the folder `root` of a store.
    pub fn new(store: Arc<dyn ObjectStore>, root: Path) -> Self {
        Self { store, root }
    }

    fn folder(&self, parts: &[&str]) -> Path {
        let parts = parts.iter().map(|part| (*part).into());
        self.root.parts().chain(parts).collect()
    }

    fn path(&self, retained_log: &RetainedLog) -> Path {
        let name = format!("{}.{}.log", retained_log.container, retained_log.run);
        self.folder(&[
            &retained_log.namespace,
            &retained_log.pod,
            &retained_log.pod_uid,
            &name,
        ])
    }

    /// Writes a small object to check that the store accepts writes.
    ///
    /// # Errors
    /// The reason why not, for people.
    pub(crate) async fn try_out(&self) -> Result<(), String> {
        let path = self.folder(&[ABOUT]);
        within(ARCHIVE_TIMEOUT, self.store.put(&path, ABOUT_TEXT.into()))
            .await
            .map(drop)
    }

    /// Writes a file that is no output, such as a backup.
    pub(crate) async fn put_file(&self, name: &str, content: Bytes) -> Result<(), String> {
        let limit = WRITE_TIMEOUT + Duration::from_secs(content.len() as u64 / WRITE_BYTES_PER_SECOND_MIN);
        within(limit, self.store.put(&self.folder(&[name]), content.into()))
            .await
            .map(drop)
    }

    /// The names of the files in the root folder.
    pub(crate) async fn list_files(&self) -> Result<Vec<String>, String> {
        let listed = within(WRITE_TIMEOUT, self.store.list_with_delimiter(Some(&self.root))).await?;
        let names = listed
            .objects
            .iter()
            .filter_map(|object| object.location.filename());
        Ok(names.map(str::to_owned).collect())
    }

    /// Removes a file from the root folder.
    pub(crate) async fn remove_file(&self, name: &str) -> Result<(), String> {
        within(WRITE_TIMEOUT, self.store.delete(&self.folder(&[name]))).await
    }

    /// Writes output that is complete. Returns the indexes of those runs whose whole output the store still needs,
    /// because it was cut or could not be written now.
    pub(super) async fn keep(&self, retained_logs: &[RetainedLog]) -> Vec<u32> {
        let mut lacking: BTreeMap<u32, &RetainedLog> = (0..)
            .zip(retained_logs)
            .filter(|(_, retained_log)| !retained_log.lines.is_empty())
            .collect();
        let whole = lacking.iter().filter(|(_, retained_log)| !retained_log.cut);
        let whole: Vec<(u32, Path, Bytes)> = whole
            .map(|(place, retained_log)| (*place, self.path(retained_log), retained_log.lines.clone()))
            .collect();
        let writes = stream::iter(whole).map(|(place, path, lines)| {
            let store = Arc::clone(&self.store);
            async move { store.put(&path, lines.into()).await.map(|_| place) }
        });
        let mut writes = writes.buffer_unordered(WRITES_MAX);
        let mut problem = None;
        let written = async {
            while let Some(written) = writes.next().await {
                match written {
                    Ok(place) => drop(lacking.remove(&place)),
                    Err(error) => problem = Some(reason(&error)),
                }
            }
        };
        if timeout(ARCHIVE_TIMEOUT, written).await.is_err() {
            problem = Some(format!("not within {} s", ARCHIVE_TIMEOUT.as_secs()));
        }
        if let Some(problem) = problem {
            tracing::warn!(
                problem,
                "cannot write the output of some ended containers to the object store now"
            );
        }
        lacking.into_keys().collect()
    }

    /// Writes the whole output of one run.
    ///
    /// # Errors
    /// The store's error, or that the write stands still.
    pub(super) async fn write(&self, retained_log: &RetainedLog, lines: Bytes) -> Result<(), String> {
        let path = self.path(retained_log);
        let limit = WRITE_TIMEOUT + Duration::from_secs(lines.len() as u64 / WRITE_BYTES_PER_SECOND_MIN);
        let late = |_| {
            format!(
                "{path} in the object store cannot be written within {} s",
                limit.as_secs()
            )
        };
        let written = timeout(limit, self.store.put(&path, lines.into())).await;
        let written = written.map_err(late)?;
        written.map(drop).map_err(|error| reason(&error))
    }

    /// Reads the whole output of one run, if it exists and is not longer than `bytes_max`.
    ///
    /// # Errors
    /// Why it could not be read, for people.
    pub(super) async fn read(
        &self,
        retained_log: &RetainedLog,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, String> {
        let Some(download) = self.open(retained_log, bytes_max).await? else {
            return Ok(None);
        };
        download.await.map(Some)
    }

    /// Like [`Self::read`], but returns as soon as the store begins to answer.
    pub(super) async fn open(
        &self,
        retained_log: &RetainedLog,
        bytes_max: usize,
    ) -> Result<Option<Download>, String> {
        let path = self.path(retained_log);
        let get = self.store.get(&path).map(|object| match object {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            object => object.map(Some),
        });
        let object = read_in_time(&path, get).await?;
        let Some(object) = object.filter(|object| object.meta.size <= bytes_max as u64) else {
            return Ok(None);
        };
        let mut pieces = object.into_stream();
        let download = async move {
            let mut lines = Vec::new();
            while let Some(piece) = read_in_time(&path, pieces.try_next()).await? {
                lines.extend_from_slice(&piece);
            }
            Ok::<_, String>(Bytes::from(lines))
        };
        Ok(Some(download.boxed()))
    }

    /// All runs of the pod with this uid or, without a uid, of the latest pod with this name. Used when the servers no
    /// longer have any of them.
    pub(super) async fn find(&self, namespace: &str, pod: &str, uid: &str) -> Vec<RetainedLog> {
        let folder = self.folder(&[namespace, pod]);
        let listed = self.store.list(Some(&folder)).try_collect::<Vec<_>>();
        let Ok(Ok(mut objects)) = timeout(ARCHIVE_TIMEOUT, listed).await else {
            return Vec::new();
        };
        objects.sort_by_key(|object| object.last_modified);
        let mut retained_logs = Vec::new();
        for object in objects {
            let parts: Vec<String> = object
                .location
                .parts()
                .map(|part| part.as_ref().to_owned())
                .collect();
            let [.., of_uid, name] = parts.as_slice() else {
                continue;
            };
            let run = name.strip_suffix(".log").and_then(|name| name.rsplit_once('.'));
            let Some((container, Ok(run))) = run.map(|(container, run)| (container, run.parse())) else {
                continue;
            };
            if !uid.is_empty() && of_uid != uid {
                continue;
            }
            retained_logs.push(RetainedLog {
                namespace: namespace.to_owned(),
                pod: pod.to_owned(),
                pod_uid: of_uid.clone(),
                container: container.to_owned(),
                run,
                finished_at: Some(WallTime::from(object.last_modified).into()),
                cut: true,
                ..RetainedLog::default()
            });
        }
        let last = retained_logs
            .last()
            .map(|retained_log| retained_log.pod_uid.clone());
        retained_logs.retain(|retained_log| Some(&retained_log.pod_uid) == last.as_ref());
        retained_logs
    }
}

/// The result of one step of a read, or an error after [`ARCHIVE_TIMEOUT`].
async fn read_in_time<T>(
    path: &Path,
    step: impl Future<Output = object_store::Result<T>>,
) -> Result<T, String> {
    let seconds = ARCHIVE_TIMEOUT.as_secs();
    let late = |_| format!("{path} in the object store cannot be read within {seconds} s");
    let read = timeout(ARCHIVE_TIMEOUT, step).await.map_err(late)?;
    read.map_err(|error| format!("{path} in the object store cannot be read: {}", reason(&error)))
}

/// The error with its causes. The first message only says that a request failed, the last one says why.
async fn within<T>(
    limit: Duration,
    request: impl Future<Output = object_store::Result<T>>,
) -> Result<T, String> {
    match timeout(limit, request).await {
        Ok(answer) => answer.map_err(|error| reason(&error)),
        Err(_) => Err(format!("it did not answer within {} s", limit.as_secs())),
    }
}

fn reason(error: &object_store::Error) -> String {
    with_causes(&error.to_string(), error)
}

#[cfg(test)]
mod tests {
    use object_store::chunked::ChunkedStore;
    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};

    use super::*;

    fn retained_log(pod_uid: &str, run: u32, lines: &'static str, cut: bool) -> RetainedLog {
        RetainedLog {
            namespace: "n".into(),
            pod: "p".into(),
            pod_uid: pod_uid.into(),
            container: "c.d".into(),
            run,
            lines: lines.into(),
            cut,
            ..RetainedLog::default()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_has_time_for_its_bytes_and_no_more() {
        let config = ThrottleConfig {
            wait_put_per_call: Duration::from_mins(2),
            ..ThrottleConfig::default()
        };
        let store = ThrottledStore::new(InMemory::new(), config);
        let archive = Archive::new(Arc::new(store), Path::from("logs"));
        let run = retained_log("u", 0, "end", true);
        archive.write(&run, vec![0_u8; 1 << 20].into()).await.unwrap();
        let problem = archive.write(&run, "short".into()).await.unwrap_err();
        assert!(problem.contains("within 60 s"), "{problem}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_read_opens_at_once_and_lasts_while_bytes_arrive() {
        for (wait_get_per_byte, expected) in [
            (ARCHIVE_TIMEOUT / 2, Some("all and the end")),
            (ARCHIVE_TIMEOUT * 2, None),
        ] {
            let config = ThrottleConfig {
                wait_get_per_byte,
                ..ThrottleConfig::default()
            };
            let store = ThrottledStore::new(ChunkedStore::new(Arc::new(InMemory::new()), 1), config);
            let archive = Archive::new(Arc::new(store), Path::from("logs"));
            let run = retained_log("u", 0, "end", true);
            archive.write(&run, "all and the end".into()).await.unwrap();
            let opened = timeout(Duration::from_secs(1), archive.open(&run, 99)).await;
            let download = opened.unwrap().unwrap().unwrap();
            assert_eq!(download.await.ok(), expected.map(Bytes::from));
        }
    }

    #[tokio::test]
    async fn what_is_whole_is_written_and_found_by_name_alone() {
        let archive = Archive::new(Arc::new(InMemory::new()), Path::from("logs/of/mine"));
        assert_eq!(archive.find("n", "p", "").await, []);
        let (old, cut) = (
            retained_log("old", 0, "1", false),
            retained_log("new", 0, "end", true),
        );
        let lacking = archive.keep(&[old.clone(), cut.clone()]).await;
        assert_eq!(lacking, [1], "what was cut is wanted as a whole");
        assert_eq!(archive.read(&old, 1).await.unwrap().as_deref(), Some(&b"1"[..]));
        assert_eq!(
            archive.read(&cut, 99).await,
            Ok(None),
            "its end alone is not kept here"
        );
        archive.write(&cut, "all and the end".into()).await.unwrap();
        let found = archive.find("n", "p", "").await;
        assert_eq!(
            (found.len(), &*found[0].pod_uid, &*found[0].container),
            (1, "new", "c.d")
        );
        assert_eq!(
            archive.read(&found[0], 99).await,
            Ok(Some("all and the end".into()))
        );
        assert_eq!(
            archive.read(&found[0], 3).await,
            Ok(None),
            "too long for the answer"
        );
        assert_eq!(archive.find("n", "p", "old").await.len(), 1);
        assert_eq!(archive.find("n", "other", "").await, []);
    }
}
