//! A leader whose receivers refuse requests, ask for pauses, or forget alerts.

use bosun_controllers::notifications::WebhookRequest;
use bosun_core::admission;
use bosun_core::stamp::Stamp;
use bosun_proto::Object;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::*;
use crate::notifications::{WebhookClient, WebhookError};

type Answer = fn(&WebhookRequest) -> Result<(), WebhookError>;

/// Receivers that answer by a rule, and remember when which request came.
#[derive(Debug)]
struct PlayedReceivers {
    answer: Answer,
    requests: Mutex<Vec<(Instant, WebhookRequest)>>,
}

impl WebhookClient for PlayedReceivers {
    fn call<'a>(
        &'a self,
        _: &'a crate::notifications::WebhookCall,
    ) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        unreachable!("these tests have no admission webhooks")
    }

    fn post<'a>(&'a self, request: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>> {
        self.requests.lock().push((Instant::now(), request.clone()));
        std::future::ready((self.answer)(request)).boxed()
    }
}

/// One server without nodes, and its receivers.
struct Leader {
    world: World,
    receivers: Arc<PlayedReceivers>,
    created: u64,
}

impl Leader {
    async fn new(answer: Answer) -> Self {
        let receivers = Arc::new(PlayedReceivers {
            answer,
            requests: Mutex::default(),
        });
        let mut world = World::new();
        let config = Config {
            webhooks: Some(receivers.clone()),
            ..World::config("a", "")
        };
        let server = world.begin_with("a", config).await.unwrap();
        world.running.insert("a".into(), server);
        world.write().await;
        Self {
            world,
            receivers,
            created: 0,
        }
    }

    /// Creates an object in the namespace that [`World::write`] has made.
    async fn create(&mut self, mut manifest: Value) {
        manifest["metadata"]["namespace"] = json!("written-1");
        let replica = &self.world.running["a"].replica;
        let mut entropy = || {
            self.created += 1;
            self.created << 8
        };
        let mut stamp = Stamp {
            now: replica.now(),
            entropy: &mut entropy,
        };
        let object = Object::from_json(manifest).unwrap().0;
        let writes = admission::create(&replica.snapshot(), object, &mut stamp)
            .unwrap()
            .writes;
        assert!(matches!(replica.propose(writes).await, Ok(Outcome::Applied(_))));
    }

    async fn create_secret(&mut self, url: &str) {
        self.create(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "chat"}, "stringData": {"url": url}}))
            .await;
    }

    /// Creates a Notification, and waits for the first attempt to greet.
    async fn notify(&mut self, url: &str) {
        self.create_secret(url).await;
        let spec = json!({"secretName": "chat"});
        self.create(json!({"apiVersion": "bosun.dev/v1", "kind": "Notification", "metadata": {"name": "team"}, "spec": spec}))
            .await;
        self.until(url, 1).await;
    }

    async fn fail_job(&mut self, name: &str) {
        self.create(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": failing_job()}))
            .await;
    }

    /// Waits for this many requests with this text in their address or body. Returns when they came.
    async fn until(&self, part: &str, count: usize) -> Vec<Instant> {
        let times = || -> Vec<Instant> {
            let requests = self.receivers.requests.lock();
            let found = requests
                .iter()
                .filter(|(_, request)| request.url.contains(part) || request.body.contains(part));
            found.map(|(time, _)| *time).collect()
        };
        self.world.until(part, |_| times().len() >= count).await;
        times()
    }
}

/// The spec of a Job that fails without a node.
fn failing_job() -> Value {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "i"}]});
    json!({"activeDeadlineSeconds": 2, "template": {"spec": pod}})
}

/// Receivers that refuse a text, and receivers that crash on it, in an address or a body.
const REFUSING: [Answer; 2] = [
    |request| refuse(request, WebhookError::Refused),
    |request| refuse(request, WebhookError::Failed),
];

fn refuse(request: &WebhookRequest, error: fn(String) -> WebhookError) -> Result<(), WebhookError> {
    if request.body.contains("logs job/poison") || request.url.contains("/fail") {
        Err(error("no".to_owned()))
    } else {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_message_arrives_shortened_and_blocks_no_later_one() {
    for answer in REFUSING {
        let mut leader = Leader::new(answer).await;
        leader.notify("http://example.org/hook").await;
        leader.fail_job("poison").await;
        leader.until(r"poison has failed\nSee: bosun describe", 1).await;
        leader.fail_job("later").await;
        leader.until(r"later has failed\nDeadlineExceeded", 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_ping_blocks_no_later_one() {
    for answer in REFUSING {
        let mut leader = Leader::new(answer).await;
        let metadata = json!({"name": "c", "annotations": {"bosun.dev/ping": "http://example.org/check"}});
        let spec = json!({"schedule": "@every 20s", "jobTemplate": {"spec": failing_job()}});
        leader
            .create(json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": metadata, "spec": spec}))
            .await;
        leader.until("/fail", 1).await;
        leader.until("/start", 2).await;
        let snapshot = leader.world.running["a"].replica.snapshot();
        let mut events = snapshot.all::<bosun_proto::core_v1::Event>(None);
        assert!(events.any(|event| event.message == "the watchdog has refused a ping: no"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_receiver_gets_the_pause_that_it_asks_for() {
    const PAUSE: Duration = Duration::from_secs(40);
    let mut leader = Leader::new(|_| Err(WebhookError::Throttled("busy".to_owned(), PAUSE))).await;
    leader.notify("http://example.org/hook").await;
    let times = leader.until("/hook", 2).await;
    assert!(times[1] - times[0] >= PAUSE, "{times:?}");
}

#[tokio::test(start_paused = true)]
async fn an_address_that_is_gone_rests_but_a_new_one_is_tried_at_once() {
    let mut leader = Leader::new(|_| Err(WebhookError::Gone("gone".to_owned()))).await;
    leader.notify("http://example.org/old").await;
    assert!(timeout(TEST_TIMEOUT / 2, leader.until("/old", 2)).await.is_err());
    let replica = &leader.world.running["a"].replica;
    let key = Key::new(Kind::Secret, "written-1", "chat");
    let deletion = Write::delete(replica.snapshot().get(&key).unwrap());
    replica.propose(vec![deletion]).await.unwrap();
    leader.create_secret("http://example.org/new").await;
    leader.until("/new", 1).await;
}

#[tokio::test(start_paused = true)]
async fn alertmanager_hears_of_a_problem_again_and_again() {
    let mut leader = Leader::new(|_| Ok(())).await;
    leader.notify("http://example.org/api/v2/alerts").await;
    leader.fail_job("import").await;
    leader.until("JobFailed", 1).await;
    leader.until("JobFailed", 2).await;
}
