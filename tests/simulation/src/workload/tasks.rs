//! What the operator of the cluster does in a run: lets people in and deletes one of them, rotates the data keys,
//! changes a server, and uses the features of the shape.
//!
//! The operator is careful, and changes a server only while all of them vote, so that the others have everything.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bosun_client::{Client, Query};
use bosun_core::kinds::pod_security::ENFORCE_LABEL;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind};
use futures::FutureExt;
use futures::future::{LocalBoxFuture, OptionFuture, join_all};
use tokio::time::{sleep, timeout};

use super::operator::{ANSWER_MAX, LOOK, Operator, all_vote};
use super::{
    GUEST, autoscaler, branches, claims, custom_resources, devices, keys, large_objects, manifests,
    node_names, pipeline, queue, quota, services, shared_storage, teams, webhooks,
};
use crate::faults::{Change, FaultKind, Jump, Plan};
use crate::rare_paths::RarePath;
use crate::settings::{CLIENTS, names};
use crate::shape::Feature;
use crate::world::{Care, DiskDamage, Machine, elapsed};

/// How long the answer about a new data key is waited for. The servers answer once all of them have it, or after 8 s.
const ROTATION_MAX: Duration = Duration::from_secs(10);
/// How far a disk goes back.
const COPY_AGE: Duration = Duration::from_millis(700);

/// Carries out all tasks. The plan says when their time comes.
pub(crate) async fn operate(operator: &Operator, plan: &Plan) {
    let features = operator.shape().features.iter();
    tokio::join!(
        receive_people(operator, plan.farewell),
        change_server(operator, plan.change.as_ref()),
        switch_off_minority(operator, plan.deaths),
        rotate_data_key(operator, plan.rotation),
        await_migrations(operator),
        let_wall_clock_jump(operator, plan.jump.as_ref()),
        join_all(features.filter_map(|feature| workload_of(*feature, operator))),
        OptionFuture::from(plan.is_only_slow.then(|| look_for_leader(operator))),
    );
    operator.evidence.notes().at_work -= 1;
}

/// `None` for a feature that the clients, the observer or another workload use.
fn workload_of(feature: Feature, operator: &Operator) -> Option<LocalBoxFuture<'_, ()>> {
    Some(match feature {
        Feature::Pipelines => pipeline::run_pipeline(operator).boxed_local(),
        Feature::Branches => branches::run_branches(operator).boxed_local(),
        Feature::Quotas => quota::compete_for_quota(operator).boxed_local(),
        Feature::Gangs => queue::run_gangs(operator).boxed_local(),
        Feature::Queue => queue::run_large_among_small(operator).boxed_local(),
        Feature::Teams => teams::run_teams(operator).boxed_local(),
        Feature::Services => services::renew_services(operator).boxed_local(),
        Feature::Claims => claims::renew_claim(operator).boxed_local(),
        Feature::Devices => devices::compete_for_devices(operator).boxed_local(),
        Feature::LargeObjects => large_objects::write_large_objects(operator).boxed_local(),
        Feature::Keys => keys::run_with_keys(operator).boxed_local(),
        Feature::CustomResources => custom_resources::use_custom_resources(operator).boxed_local(),
        Feature::Webhooks => webhooks::run_reviewed_jobs(operator).boxed_local(),
        Feature::Autoscalers => autoscaler::autoscale(operator).boxed_local(),
        Feature::NodeNames => node_names::name_and_taint_nodes(operator).boxed_local(),
        Feature::SharedStorage => shared_storage::move_writer(operator).boxed_local(),
        Feature::Payments => super::payments::pay(operator).boxed_local(),
        Feature::Jobs
        | Feature::Watchdogs
        | Feature::Rollouts
        | Feature::CronJobs
        | Feature::Priorities
        | Feature::Access
        | Feature::Restore => return None,
    })
}

/// An upgrade is complete when the leader has recorded the last migration. A server that stays dead may hold it back for ever.
async fn await_migrations(operator: &Operator) {
    let shape = operator.shape();
    let begin = shape.upgrade_time(operator.evidence.seed, 0);
    if begin.is_zero() || !shape.stay_dead.is_empty() {
        return;
    }
    sleep(begin.saturating_sub(elapsed())).await;
    let key = &Key::new(Kind::Namespace, "", "kube-system");
    loop {
        let stored = operator
            .until_done(|client| async move { client.get(key).await })
            .await;
        let mut migrated = stored.clone();
        bosun_core::migrations::skip_up_to(bosun_core::state::ENTRY_FORMAT, &mut migrated);
        if migrated == stored {
            return operator.reach(RarePath::Upgrade);
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// Lets in all clients but the first, which is the owner, and then the guest. Deletes the guest when the time has come.
async fn receive_people(operator: &Operator, farewell: Duration) {
    let evidence = &operator.evidence;
    for name in names("client", CLIENTS).iter().skip(1) {
        let_in(operator, name).await;
        evidence.notes().let_in.insert(name.clone());
    }
    if operator.shape().has(Feature::Access) {
        evidence.notes().guest.is_invited = true;
        let_in(operator, GUEST).await;
        sleep(farewell.saturating_sub(elapsed())).await;
        let user = Key::new(Kind::User, "", GUEST);
        operator.delete(&user, &DeleteOptions::default()).await;
        evidence.notes().guest.deleted = Some(elapsed());
    }
}

/// Lets in the person who has the key on the machine of this name, and gives them the role `edit`.
async fn let_in(operator: &Operator, name: &str) {
    // The servers create the default roles soon after the cluster is formed.
    let role = &Key::new(Kind::ClusterRole, "", manifests::EDIT);
    operator
        .until_done(|client| async move { client.get(role).await })
        .await;
    // Other nodes may run the operator's pods on the host, and the person's pods share a claim with those.
    if !matches!(
        operator.shape().images,
        Some(bosun_runtime::BuiltinImages::ByDefault)
    ) {
        let label = serde_json::json!({"metadata": {"labels": {ENFORCE_LABEL: "privileged"}}});
        operator
            .merge(&Key::new(Kind::Namespace, "", "default"), &label)
            .await;
    }
    let user = operator.create(&manifests::user(name)).await;
    operator
        .create(&manifests::credential(name, &user.metadata().uid))
        .await;
    operator.create(&manifests::editor(name)).await;
}

/// Switches off the servers that stay dead. They are a minority only once all servers vote.
async fn switch_off_minority(operator: &Operator, at: Duration) {
    let shape = operator.shape();
    if !shape.stay_dead.is_empty() {
        sleep(at).await;
        let servers = &shape.server_names();
        while !operator
            .until_done(|client| async move { all_vote(&client, servers).await })
            .await
        {
            sleep(LOOK).await;
        }
        for server in &shape.stay_dead {
            operator.machine(server).call_for(Care::SwitchOff);
        }
        operator.reach(RarePath::DeadMinority);
    }
}

/// Changes a server once its time has come, unless there is no good moment before things stop going wrong.
async fn change_server(operator: &Operator, change: Option<&(Duration, Change, String)>) {
    let Some((from, change, server)) = change else {
        return;
    };
    let (client, server) = (operator.client(0), operator.machine(server));
    let servers = operator.shape().server_names();
    sleep(*from).await;
    while elapsed() < operator.shape().faults_end {
        if matches!(
            timeout(ANSWER_MAX, all_vote(&client, &servers)).await,
            Ok(Ok(true))
        ) {
            match change {
                Change::Replace => {
                    server.call_for(Care::NewDisk);
                    return operator.reach(RarePath::Fault(FaultKind::ReplaceServer));
                }
                Change::Damage(damage) => {
                    damage_disk(operator, server, *damage).await;
                    return operator.reach(RarePath::Fault(FaultKind::DamageDisk));
                }
                Change::Remove => {
                    let removed = timeout(ANSWER_MAX, client.remove_server(&server.name, 0)).await;
                    // The server itself notices, and gets an empty disk then.
                    if matches!(removed, Ok(Ok(_))) {
                        return operator.reach(RarePath::Fault(FaultKind::RemoveServer));
                    }
                }
            }
        }
        sleep(LOOK).await;
    }
}

/// Damages the disk of a server. A server cannot tell by itself that its whole disk went back, and would vote with what is left. So it stays
/// down then until the others have committed a write, and with that have all earlier ones.
async fn damage_disk(operator: &Operator, server: &Machine, damage: DiskDamage) {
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
    operator.create(&manifests::user("after-damage")).await;
    server.is_held.store(false, Ordering::Relaxed);
}

/// Has the servers encrypt with a new data key from then on.
async fn rotate_data_key(operator: &Operator, at: Option<Duration>) {
    if let Some(at) = at {
        sleep(at).await;
        let rotate = |client: Client| async move {
            match client.rotate_data_key().await {
                // The answer to an earlier attempt was lost, and a server that stays dead never gets that key.
                Err(error) if error.to_string().contains("was added before") => Ok(()),
                added => added.map(drop),
            }
        };
        operator.until_done_within(ROTATION_MAX, rotate).await;
    }
}

/// Puts a wall clock wrong, and right again. Not before all nodes have joined: their invitation would expire, and they would
/// need a new one.
async fn let_wall_clock_jump(operator: &Operator, jump: Option<&Jump>) {
    let Some(jump) = jump else { return };
    let machine = operator.machine(&jump.machine);
    sleep(jump.from).await;
    let nodes = &Query::new(Kind::Node, "");
    let list = |client: Client| async move { client.list(nodes).await };
    while operator.until_done(list).await.items.len() < operator.shape().nodes {
        sleep(LOOK).await;
    }
    let left = operator.shape().faults_end.saturating_sub(elapsed());
    if !left.is_zero() {
        let milliseconds = i64::try_from(jump.hours * 3_600_000).expect("a year at most");
        machine.set_wall_clock(if jump.is_ahead {
            milliseconds
        } else {
            -milliseconds
        });
        sleep(jump.lasts.min(left)).await;
        machine.set_wall_clock(0);
        operator.reach(RarePath::Fault(FaultKind::ClockJump));
    }
}

/// Asks the last server again and again whether a leader with a majority answers.
async fn look_for_leader(operator: &Operator) {
    let client = Client::new(
        &operator.host,
        &operator.shape().addresses()[operator.shape().servers - 1..],
    )
    .expect("an address");
    let mut looks = Vec::new();
    while elapsed() < operator.shape().faults_end {
        let (asked, answer) = (elapsed(), timeout(ANSWER_MAX, client.servers()).await);
        looks.push((asked, matches!(answer, Ok(Ok(known)) if known.from_leader)));
        sleep(LOOK).await;
    }
    operator.evidence.notes().looks_for_leader = Some(looks);
}
