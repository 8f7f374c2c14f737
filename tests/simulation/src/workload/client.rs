//! One client: writes and reads registers, submits work, and keeps account of what it was told.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bosun_client::{ApiError, Client, PatchKind, RetryTimeout, Written};
use bosun_host::{Entropy, Host, PeerIdentity};
use bosun_host_testing::SeededEntropy;
use bosun_proto::{Key, Kind, Object};
use bosun_tests::linearizability::{Answer, Call};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::manifests::{self, register_key, value_of};
use super::owner;
use crate::evidence::{Evidence, Submitted};
use crate::settings::{CRON_JOB, CRON_PERIOD, LONGER_THAN_A_RUN, RARE_CRON_JOB};
use crate::shape::{Feature, Shape};
use crate::world::{Machine, elapsed, key_of};

/// The names of the registers.
pub(crate) const REGISTERS: [&str; 2] = ["register-1", "register-2"];
/// How long a client waits for an answer before it goes on without.
const ANSWER_MAX: Duration = Duration::from_millis(1_500);
/// How long it waits before it asks another server.
const PAUSE: Duration = Duration::from_millis(50);
/// Jobs that one client submits at most.
const JOBS_MAX: u32 = 4;
/// How often a write is sent at most before the client lives with not knowing.
const SENT_MAX: u64 = 4;

struct Player {
    name: Arc<str>,
    host: Host,
    evidence: Arc<Evidence>,
    client: Client,
    ids: Arc<RequestIds>,
    /// Which server the client talks to.
    turn: usize,
    /// Each written value is new.
    value: u64,
    jobs: usize,
    marks: usize,
}

/// Works until things stop going wrong, and then finishes what was begun. The first client is the owner of the servers, the others are
/// people whom the operator lets in.
pub(crate) async fn work(machine: Machine, number: usize, evidence: Arc<Evidence>) -> turmoil::Result {
    if number == 1 {
        machine.identify_as(owner);
    } else {
        let key = key_of(&machine.name);
        machine.identify_as(move || PeerIdentity::Key(key));
        while !evidence.notes().let_in.contains(&*machine.name) {
            sleep(PAUSE).await;
        }
    }
    let host = machine.host();
    let ids = Arc::new(RequestIds(AtomicU64::new(host.entropy.next_u64())));
    let shape = evidence.shape.clone();
    let mut player = Player {
        name: Arc::clone(&machine.name),
        client: connect(&host, &evidence.shape, &ids, number),
        host,
        evidence,
        ids,
        turn: number,
        value: number as u64 * 1_000_000,
        jobs: 0,
        marks: 0,
    };
    if number == 1 {
        player.set_up().await;
    }
    let pause_max = u64::try_from(shape.client_pause_max.as_millis()).expect("seconds at most");
    while elapsed() < shape.faults_end {
        player.act().await;
        let pause = player.below(pause_max);
        sleep(Duration::from_millis(pause)).await;
    }
    if number == 1 && shape.has(Feature::CronJobs) {
        player.suspend().await;
    }
    player.evidence.notes().at_work -= 1;
    Ok(())
}

/// What a call came to.
enum Fate<T> {
    Done(T),
    /// It was understood and is not done.
    Refused(ApiError),
    /// Nobody acted on it.
    NotDone,
    /// It may have been done, or may be yet.
    Unknown,
}

impl<T> Fate<T> {
    fn of(result: Result<T, ApiError>) -> Self {
        match result {
            Ok(value) => Self::Done(value),
            Err(error) if error.surely_not_done() => Self::NotDone,
            Err(error) => match error.reason() {
                Some("Timeout" | "ServerTimeout" | "InternalError") | None => Self::Unknown,
                Some(_) => Self::Refused(error),
            },
        }
    }
}

/// Where clients have the ids of their requests from: the same one until the next request begins, also over a change of
/// the client. So the player can send a request again after it has stopped waiting.
struct RequestIds(AtomicU64);

impl Entropy for RequestIds {
    fn fill(&self, bytes: &mut [u8]) {
        SeededEntropy::new(self.0.load(Ordering::Relaxed)).fill(bytes);
    }
}

fn connect(host: &Host, shape: &Shape, ids: &Arc<RequestIds>, turn: usize) -> Client {
    let addresses = shape.addresses();
    let address = addresses[turn % addresses.len()].clone();
    let host = Host {
        entropy: Arc::clone(ids) as Arc<dyn Entropy>,
        ..host.clone()
    };
    let client = Client::new(&host, &[address]).expect("an address");
    client.with_retry_timeout(RetryTimeout(Duration::ZERO))
}

impl Player {
    fn below(&self, limit: u64) -> u64 {
        self.host.entropy.next_u64() % limit
    }

    fn next_value(&mut self) -> u64 {
        self.value += 1;
        self.value
    }

    /// Takes another server after a failure.
    async fn turn(&mut self) {
        self.turn += 1;
        self.client = connect(&self.host, &self.evidence.shape, &self.ids, self.turn);
        sleep(PAUSE).await;
    }

    fn has(&self, feature: Feature) -> bool {
        self.evidence.shape.has(feature)
    }

    /// Creates the objects that all clients use.
    async fn set_up(&mut self) {
        self.wait_for_namespace().await;
        for register in REGISTERS {
            self.make_register(register).await;
        }
        self.create(&manifests::secret()).await;
        if self.has(Feature::CronJobs) {
            for (name, period) in [(CRON_JOB, CRON_PERIOD), (RARE_CRON_JOB, LONGER_THAN_A_RUN)] {
                self.create(&manifests::cron_job(name, period.as_secs())).await;
            }
        }
        if self.has(Feature::Rollouts) {
            self.create(&manifests::replica_set("web", 3)).await;
            self.create(&manifests::deployment("shop", 2)).await;
            self.create(&manifests::stateful_set_with_claims("ledger", 2))
                .await;
            self.create(&manifests::stateful_set("roster", 2)).await;
            for object in manifests::database("books") {
                self.create(&object).await;
            }
        }
    }

    /// Whether it is time for another Job. The Jobs are spread over the time in which things go wrong.
    fn is_job_due(&self) -> bool {
        let submitted = u32::try_from(self.jobs).expect("few");
        self.has(Feature::Jobs) && elapsed() > self.evidence.shape.faults_end / JOBS_MAX * submitted
    }

    async fn act(&mut self) {
        let register = REGISTERS[usize::try_from(self.below(2)).expect("one of two")];
        match self.below(24) {
            0..=6 => self.write(register).await,
            7..=10 => self.compare_and_set(register).await,
            11..=14 => drop(self.read(register).await),
            15..=16 => {
                self.marks += 1;
                let request = format!("{}-{}-{}", manifests::WORD, self.name, self.marks);
                self.create(&manifests::mark(&request)).await;
                self.evidence.notes().marks.insert(request);
            }
            17 if self.has(Feature::Rollouts) => {
                let replicas = 1 + self.below(5);
                self.scale(replicas).await;
            }
            18 if self.has(Feature::Rollouts) => {
                let release = self.below(3);
                self.roll_out(release).await;
            }
            _ if self.is_job_due() => self.submit().await,
            _ => self.write(register).await,
        }
    }

    /// Waits for an answer, but not for ever, and goes to another server when there is none.
    async fn attempt<T>(&mut self, call: impl Future<Output = Result<T, ApiError>>) -> Fate<T> {
        let called = elapsed();
        let fate = match timeout(ANSWER_MAX, call).await {
            Ok(result) => Fate::of(result),
            Err(_) => Fate::Unknown,
        };
        match fate {
            Fate::Done(_) => self.evidence.notes().answered.push((called, elapsed())),
            Fate::NotDone | Fate::Unknown => self.turn().await,
            Fate::Refused(_) => {}
        }
        fate
    }

    /// Sends a write as one request, again until its outcome is known, but only so often.
    async fn request<T, A>(&mut self, most: u64, call: impl Fn(Client) -> A) -> Fate<T>
    where
        A: Future<Output = Result<T, ApiError>>,
    {
        self.ids.0.fetch_add(1, Ordering::Relaxed);
        let mut fate = Fate::NotDone;
        for _ in 0..most {
            match self.attempt(call(self.client.clone())).await {
                Fate::NotDone => {}
                Fate::Unknown => fate = Fate::Unknown,
                known => return known,
            }
        }
        fate
    }

    /// Sends the last request once more now and then, although it is known to be done: that must change nothing, and be
    /// answered as before.
    async fn repeat<T, A>(&mut self, call: impl Fn(Client) -> A)
    where
        A: Future<Output = Result<T, ApiError>>,
    {
        if self.below(4) == 0
            && let Fate::Refused(error) = self.attempt(call(self.client.clone())).await
        {
            panic!("what was done is refused when it comes again: {error}");
        }
    }

    /// Carries out a write on a register, and keeps account of it. False if it has to be done again.
    async fn account<A>(&mut self, register: &str, call: Call, write: impl Fn(Client) -> A) -> bool
    where
        A: Future<Output = Result<Written, ApiError>>,
    {
        let id = self.evidence.history.called(&self.name, register, call);
        let most = 1 + self.below(SENT_MAX);
        let answer = match self.request(most, &write).await {
            Fate::Done(_) => Answer::Done,
            Fate::Refused(_) => Answer::Refused,
            Fate::NotDone => Answer::Failed,
            Fate::Unknown => return false,
        };
        self.evidence.history.answered(id, answer);
        if answer == Answer::Done {
            self.repeat(write).await;
        }
        answer != Answer::Failed
    }

    /// Waits for the namespace `default`, which a new cluster soon has.
    async fn wait_for_namespace(&mut self) {
        let key = &Key::new(Kind::Namespace, "", "default");
        loop {
            let client = self.client.clone();
            if matches!(self.attempt(client.get(key)).await, Fate::Done(_)) {
                return;
            }
            sleep(PAUSE).await;
        }
    }

    async fn make_register(&mut self, name: &str) {
        loop {
            let value = self.next_value();
            let object = &manifests::register(name, value);
            let create = |client: Client| async move { client.create(object, false).await };
            if self.account(name, Call::Create(value), create).await {
                return;
            }
        }
    }

    async fn write(&mut self, register: &str) {
        let value = self.next_value();
        let object = &manifests::register(register, value);
        let update = |client: Client| async move { client.update(object, false).await };
        self.account(register, Call::Write(value), update).await;
    }

    /// What a register holds; `None` also when nobody says.
    async fn read(&mut self, register: &str) -> Option<u64> {
        let key = register_key(register);
        let id = self.evidence.history.called(&self.name, register, Call::Read);
        let client = self.client.clone();
        let value = match self.attempt(client.get(&key)).await {
            Fate::Done(found) => value_of(&found),
            Fate::Refused(error) if error.is_not_found() => None,
            Fate::Refused(_) | Fate::NotDone | Fate::Unknown => return None,
        };
        self.evidence.history.answered(id, Answer::Found(value));
        value
    }

    async fn compare_and_set(&mut self, register: &str) {
        let Some(expected) = self.read(register).await else {
            return;
        };
        let key = &register_key(register);
        let new = self.next_value();
        let patch = &manifests::compare_and_set(expected, new);
        let patch = |client: Client| async move { client.patch(key, PatchKind::Json, patch, false).await };
        self.account(register, Call::CompareAndSet { expected, new }, patch)
            .await;
    }

    /// Creates an object, however often that takes. It is one request, so nothing is in its way but another one.
    async fn create(&mut self, object: &Object) {
        let create = |client: Client| async move { client.create(object, false).await };
        match self.request(u64::MAX, create).await {
            Fate::Done(created) => self.evidence.notes().created.insert(created.object.key()),
            Fate::Refused(error) => panic!("{} is refused: {error}", object.key()),
            Fate::NotDone | Fate::Unknown => unreachable!("it is sent until its outcome is known"),
        };
        self.repeat(create).await;
    }

    async fn submit(&mut self) {
        self.jobs += 1;
        let name = format!("job-{}-{}", self.name, self.jobs);
        let completions = i32::try_from(1 + self.below(6)).expect("few");
        let has_claim = self.has(Feature::Claims) && self.below(2) == 0;
        // Pods with the claim are all on one node. A Job that loses many pods at once waits long before it goes on, and
        // so does the end of the run.
        let (parallelism_max, milliseconds_max) = if has_claim { (2, 800) } else { (4, 2_000) };
        let parallelism = i32::try_from(1 + self.below(parallelism_max)).expect("few");
        // Only a pod that outlasts its lease is fenced. Such pods all run at once, so that the run ends soon.
        let is_long = self.jobs == 1 && self.below(2) == 0;
        let completions = if is_long { parallelism } else { completions };
        let submitted = Submitted {
            completions,
            parallelism: parallelism.min(completions),
            indexed: self.below(2) == 0,
        };
        let milliseconds = if is_long { 4_000 } else { 50 } + self.below(milliseconds_max);
        let mut job = manifests::job(&name, &submitted, milliseconds, has_claim);
        if has_claim && self.has(Feature::Rollouts) && self.below(2) == 0 {
            manifests::add_clone(&mut job, "data-ledger-0");
        }
        self.evidence.notes().jobs.insert(name, submitted);
        self.create(&job).await;
    }

    async fn scale(&mut self, replicas: u64) {
        let key = Key::new(Kind::ReplicaSet, "default", "web");
        self.wish(&key, &json!({"spec": {"replicas": replicas}})).await;
    }

    /// Gives a Deployment or a StatefulSet another template, or one that it had before.
    async fn roll_out(&mut self, release: u64) {
        let key = match self.below(3) {
            0 => Key::new(Kind::StatefulSet, "default", "ledger"),
            1 => Key::new(Kind::Deployment, "default", "books"),
            _ => Key::new(Kind::Deployment, "default", "shop"),
        };
        self.wish(&key, &manifests::release(release)).await;
    }

    async fn wish(&mut self, key: &Key, patch: &Value) {
        let patch = |client: Client| async move { client.patch(key, PatchKind::Merge, patch, false).await };
        // Whether it happened does not matter: the stored wish is what must be fulfilled.
        drop(self.request(SENT_MAX, patch).await);
    }

    /// Ends the firing of the CronJob, so that the state can come to rest.
    async fn suspend(&mut self) {
        let key = &Key::new(Kind::CronJob, "default", CRON_JOB);
        let patch = &json!({"spec": {"suspend": true}});
        let patch = |client: Client| async move { client.patch(key, PatchKind::Merge, patch, false).await };
        while !matches!(self.request(u64::MAX, patch).await, Fate::Done(_)) {}
    }
}
