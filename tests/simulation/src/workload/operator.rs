//! What the operator of the cluster does in a run: lets people in and deletes one of them, rotates the data keys,
//! changes a server, and renews a claim and Services.
//!
//! The operator is careful, and changes a server only while all of them vote, so that the others have everything.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_client::{ApiError, Client, Query, RetryTimeout};
use bosun_host::Host;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Object};
use futures::future::OptionFuture;
use tokio::time::{sleep, timeout};

use super::GUEST;
use super::claims::renew_claim;
use super::devices::compete_for_devices;
use super::manifests;
use super::pipeline::run_pipeline;
use super::queue::compete;
use super::quota::compete_for_quota;
use super::services::renew_services;
use crate::evidence::Evidence;
use crate::faults::{Change, Jump, Plan};
use crate::programs::addresses;
use crate::settings::{CLIENTS, NODES, SAFETY, SERVERS, names};
use crate::world::{Care, DiskDamage, Machine, World, elapsed};

/// How long an answer is waited for.
pub(super) const ANSWER_MAX: Duration = Duration::from_millis(1_500);
/// The same for a new data key. The servers answer once all of them have it, or after 8 s.
const ROTATION_MAX: Duration = Duration::from_secs(10);
/// The pause between two looks.
const LOOK: Duration = Duration::from_millis(100);
/// How far a disk goes back.
const COPY_AGE: Duration = Duration::from_millis(700);

/// The tasks of the operator in one run. The plan says when their time comes.
pub(crate) struct Tasks {
    change: Option<(Duration, Change, Machine)>,
    jump: Option<(Jump, Machine)>,
    rotation: Option<Duration>,
    farewell: Duration,
    is_only_slow: bool,
}

impl Tasks {
    pub(crate) fn of(plan: &Plan, world: &World) -> Self {
        let machine = |name: &str| world.machine(name).clone();
        let (change, jump) = (plan.change.as_ref(), plan.jump.as_ref());
        Self {
            change: change.map(|(from, change, server)| (*from, *change, machine(server))),
            jump: jump.map(|jump| (jump.clone(), machine(&jump.machine))),
            rotation: plan.rotation,
            farewell: plan.farewell,
            is_only_slow: plan.is_only_slow,
        }
    }
}

/// Carries out all tasks.
pub(crate) async fn operate(machine: Machine, tasks: Tasks, evidence: Arc<Evidence>) -> turmoil::Result {
    let host = machine.host();
    tokio::join!(
        receive_people(&host, tasks.farewell, &evidence),
        change_server(&host, tasks.change),
        rotate_data_key(&host, tasks.rotation),
        let_wall_clock_jump(&host, tasks.jump),
        compete(&host),
        compete_for_quota(&host),
        compete_for_devices(&host),
        run_pipeline(&host),
        renew_claim(&host, &evidence),
        renew_services(&host),
        OptionFuture::from(tasks.is_only_slow.then(|| look_for_leader(&host, &evidence))),
    );
    evidence.notes().at_work -= 1;
    Ok(())
}

/// Lets in all clients but the first, which is the owner, and then the guest. Deletes the guest when the time has come.
async fn receive_people(host: &Host, farewell: Duration, evidence: &Evidence) {
    for name in names("client", CLIENTS).iter().skip(1) {
        let_in(host, name).await;
        evidence.notes().let_in.insert(name.clone());
    }
    evidence.notes().guest.is_invited = true;
    let_in(host, GUEST).await;
    sleep(farewell.saturating_sub(elapsed())).await;
    let user = &Key::new(Kind::User, "", GUEST);
    let delete = |client: Client| async move {
        match client.delete(user, DeleteOptions::default()).await {
            // The answer to an earlier attempt was lost.
            Err(error) if error.is_not_found() => Ok(()),
            deleted => deleted.map(drop),
        }
    };
    until_done(host, ANSWER_MAX, delete).await;
    evidence.notes().guest.deleted = Some(elapsed());
}

/// Lets in the person who has the key on the machine of this name, and gives them the role `edit`.
async fn let_in(host: &Host, name: &str) {
    // The servers create the default roles soon after the cluster is formed.
    let role = &Key::new(Kind::ClusterRole, "", manifests::EDIT);
    until_done(host, ANSWER_MAX, |client| async move { client.get(role).await }).await;
    let user = create(host, &manifests::user(name)).await;
    create(host, &manifests::credential(name, &user.metadata().uid)).await;
    create(host, &manifests::editor(name)).await;
}

/// Creates an object, or finds the one that has its name.
pub(super) async fn create(host: &Host, object: &Object) -> Object {
    let key = &object.key();
    let create = |client: Client| async move {
        match client.create(object, false).await {
            // The answer to an earlier attempt was lost.
            Err(error) if error.is_already_exists() => client.get(key).await,
            created => created.map(|created| created.object),
        }
    };
    until_done(host, ANSWER_MAX, create).await
}

/// Asks one server after the other until one of them has carried out `call`. Each may take `call_timeout`.
pub(super) async fn until_done<T, A>(host: &Host, call_timeout: Duration, call: impl Fn(Client) -> A) -> T
where
    A: Future<Output = Result<T, ApiError>>,
{
    let mut servers = addresses();
    loop {
        let client = Client::new(host, &servers).expect("addresses");
        let client = client.with_retry_timeout(RetryTimeout(ANSWER_MAX));
        if let Ok(Ok(done)) = timeout(call_timeout, call(client)).await {
            return done;
        }
        servers.rotate_left(1);
        sleep(LOOK).await;
    }
}

/// Changes a server once its time has come, unless there is no good moment before things stop going wrong.
async fn change_server(host: &Host, change: Option<(Duration, Change, Machine)>) {
    let Some((from, change, server)) = change else {
        return;
    };
    let client = Client::new(host, &addresses()).expect("addresses");
    let client = client.with_retry_timeout(RetryTimeout(ANSWER_MAX));
    sleep(from).await;
    while elapsed() < SAFETY {
        if matches!(timeout(ANSWER_MAX, all_vote(&client)).await, Ok(Ok(true))) {
            match change {
                Change::Replace => {
                    server.call_for(Care::NewDisk);
                    return;
                }
                Change::Damage(damage) => return damage_disk(host, &server, damage).await,
                Change::Remove => {
                    let removed = timeout(ANSWER_MAX, client.remove_server(&server.name, 0)).await;
                    // The server itself notices, and gets an empty disk then.
                    if matches!(removed, Ok(Ok(_))) {
                        return;
                    }
                }
            }
        }
        sleep(LOOK).await;
    }
}

/// Damages the disk of a server. A server cannot tell by itself that its whole disk went back, and would vote with what is left. So it stays
/// down then until the two others have committed a write, and with that have all earlier ones.
async fn damage_disk(host: &Host, server: &Machine, damage: DiskDamage) {
    let goes_back = damage == DiskDamage::GoBack;
    if goes_back {
        server.copy_disk();
        sleep(COPY_AGE).await;
    }
    server.is_held.store(goes_back, Ordering::Relaxed);
    server.call_for(Care::Damage(damage));
    while server.has_call() {
        sleep(LOOK).await;
    }
    create(host, &manifests::user("after-damage")).await;
    server.is_held.store(false, Ordering::Relaxed);
}

/// Has the servers encrypt with a new data key from then on.
async fn rotate_data_key(host: &Host, at: Option<Duration>) {
    if let Some(at) = at {
        sleep(at).await;
        until_done(host, ROTATION_MAX, |client| async move {
            client.rotate_data_key().await
        })
        .await;
    }
}

/// Puts a wall clock wrong, and right again. Not before all nodes have joined: their invitation would expire, and they would
/// need a new one.
async fn let_wall_clock_jump(host: &Host, jump: Option<(Jump, Machine)>) {
    let Some((jump, machine)) = jump else { return };
    sleep(jump.from).await;
    let nodes = &Query::new(Kind::Node, "");
    let list = |client: Client| async move { client.list(nodes).await };
    while until_done(host, ANSWER_MAX, list).await.items.len() < NODES {
        sleep(LOOK).await;
    }
    let left = SAFETY.saturating_sub(elapsed());
    if !left.is_zero() {
        let milliseconds = i64::try_from(jump.hours * 3_600_000).expect("a year at most");
        machine.set_wall_clock(if jump.is_ahead {
            milliseconds
        } else {
            -milliseconds
        });
        sleep(jump.lasts.min(left)).await;
        machine.set_wall_clock(0);
    }
}

/// Asks the last server again and again whether a leader with a majority answers.
async fn look_for_leader(host: &Host, evidence: &Evidence) {
    let client = Client::new(host, &addresses()[SERVERS - 1..]).expect("an address");
    let mut looks = Vec::new();
    while elapsed() < SAFETY {
        let (asked, answer) = (elapsed(), timeout(ANSWER_MAX, client.servers()).await);
        looks.push((asked, matches!(answer, Ok(Ok(known)) if known.from_leader)));
        sleep(LOOK).await;
    }
    evidence.notes().looks_for_leader = Some(looks);
}

/// Whether every server is there and counts.
pub(super) async fn all_vote(client: &Client) -> Result<bool, ApiError> {
    let known = client.servers().await?;
    Ok(
        known.from_leader
            && known.servers.len() == SERVERS
            && known.servers.iter().all(|server| server.voter),
    )
}
