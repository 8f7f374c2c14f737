//! The owner of the cluster as a client, who repeats each request until a server has carried it out. `tasks.rs` says what they do.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bosun_client::{ApiError, Client, PatchKind, RetryTimeout};
use bosun_host::Host;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Object};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::manifests::object;
use crate::dice::Dice;
use crate::evidence::Evidence;
use crate::rare_paths::RarePath;
use crate::shape::Shape;
use crate::world::{Machine, Trace};

/// How long an answer is waited for.
pub(super) const ANSWER_MAX: Duration = Duration::from_millis(1_500);
/// The pause between two looks.
pub(crate) const LOOK: Duration = Duration::from_millis(100);

/// The operator knows which servers stay dead, and asks only the others.
pub(crate) struct Operator {
    pub(super) host: Host,
    pub(super) evidence: Arc<Evidence>,
    machines: BTreeMap<String, Machine>,
    trace: Trace,
}

impl Operator {
    /// An operator who works on `machine`, and looks after all `machines`.
    pub(crate) fn new(
        machine: &Machine,
        machines: BTreeMap<String, Machine>,
        evidence: Arc<Evidence>,
    ) -> Self {
        Self {
            host: machine.host(),
            evidence,
            machines,
            trace: machine.trace.clone(),
        }
    }

    pub(crate) fn shape(&self) -> &Shape {
        &self.evidence.shape
    }

    pub(crate) fn machine(&self, name: &str) -> &Machine {
        &self.machines[name]
    }

    pub(crate) fn dice(&self, workload: &str) -> Dice {
        Dice::new(self.evidence.seed, workload)
    }

    pub(super) fn reach(&self, path: RarePath) {
        self.trace.reach(path);
    }

    /// A new client. With each turn, it begins at another server.
    pub(crate) fn client(&self, turn: usize) -> Client {
        let mut servers = self.shape().survivor_addresses();
        let first = turn % servers.len();
        servers.rotate_left(first);
        let client = Client::new(&self.host, &servers).expect("addresses");
        client.with_retry_timeout(RetryTimeout(ANSWER_MAX))
    }

    /// Creates an object, or finds the one that has its name.
    pub(crate) async fn create(&self, object: &Object) -> Object {
        let key = &object.key();
        let create = |client: Client| async move {
            match client.create(object, false).await {
                // The answer to an earlier attempt was lost.
                Err(error) if error.is_already_exists() => client.get(key).await,
                created => created.map(|created| created.object),
            }
        };
        self.until_done(create).await
    }

    pub(super) async fn create_namespace(&self, name: &str) {
        let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
        self.create(&object(namespace)).await;
    }

    pub(crate) async fn merge(&self, key: &Key, patch: &Value) {
        let merge = |client: Client| async move { client.patch(key, PatchKind::Merge, patch, false).await };
        self.until_done(merge).await;
    }

    pub(crate) async fn delete(&self, key: &Key, options: &DeleteOptions) {
        let delete = |client: Client| async move {
            match client.delete(key, options.clone()).await {
                // The answer to an earlier attempt was lost.
                Err(error) if error.is_not_found() => Ok(()),
                deleted => deleted.map(drop),
            }
        };
        self.until_done(delete).await;
    }

    /// Asks one server after the other until one of them has carried out `call`.
    pub(crate) async fn until_done<T, A>(&self, call: impl Fn(Client) -> A) -> T
    where
        A: Future<Output = Result<T, ApiError>>,
    {
        self.until_done_within(ANSWER_MAX, call).await
    }

    /// Like [`Self::until_done`], but each server may take `call_timeout`.
    pub(super) async fn until_done_within<T, A>(
        &self,
        call_timeout: Duration,
        call: impl Fn(Client) -> A,
    ) -> T
    where
        A: Future<Output = Result<T, ApiError>>,
    {
        let mut turn = 0;
        loop {
            if let Ok(Ok(done)) = timeout(call_timeout, Box::pin(call(self.client(turn)))).await {
                return done;
            }
            turn += 1;
            sleep(LOOK).await;
        }
    }
}

/// Whether a leader says that each of these servers is there and counts, and that no server waits for its vote.
pub(super) async fn all_vote(client: &Client, names: &[String]) -> Result<bool, ApiError> {
    let known = client.servers().await?;
    let is_there = |name: &String| known.servers.iter().filter(|server| server.name == *name).count() == 1;
    Ok(known.from_leader && names.iter().all(is_there) && known.servers.iter().all(|server| server.voter))
}
