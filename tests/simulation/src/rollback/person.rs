//! What the person does: moves and restores the database's claim, and follows the advice of the messages after a restore of the
//! cluster. Records each choice that gives up acknowledged rows.

use std::cell::RefCell;
use std::time::Duration;

use bosun_client::{Client, Query};
use bosun_core::kinds::node::{self, unknown_pods};
use bosun_core::kinds::{persistent_volume, persistent_volume_claim, pod};
use bosun_core::volumes::generations::{ADOPT, Generation};
use bosun_core::volumes::maintenance;
use bosun_proto::core_v1::Pod;
use bosun_proto::meta_v1::DeleteOptions;
use bosun_proto::{Key, Kind, Resource};
use tokio::time::{sleep, timeout};

use super::Scenario;
use super::backups::Backup;
use super::commands::Command;
use super::view::{CLAIM, DATABASE, DATABASE_POD, View};
use crate::dice::Dice;
use crate::rare_paths::RollbackPath;
use crate::workload::{LOOK, Operator, manifests};
use crate::world::{Care, Life, elapsed};

/// How long an agent may take after its start to report its directories, and to obey the orders to remove some.
pub(super) const REPORT_TIME: Duration = Duration::from_millis(1_500);

/// The person, during the life of one cluster.
pub(super) struct Person<'a> {
    pub(super) operator: &'a Operator,
    pub(super) scenario: &'a Scenario,
    pub(super) dice: &'a Dice,
    pub(super) client: Client,
    /// After a restore, the person waits for a silent node instead of declaring it off.
    waits_for_nodes: bool,
}

/// Does everything, and returns when the database runs again after the last restore.
pub(super) async fn work(operator: &Operator, scenario: &Scenario) {
    let dice = &operator.dice("rollback");
    let person = || Person {
        operator,
        scenario,
        dice,
        client: operator.client(0),
        waits_for_nodes: dice.one_in(3),
    };
    let backups = RefCell::default();
    person().begin(&backups).await;
    for line in 0..dice.one_of(&[1, 2, 2, 3]) {
        let person = person();
        tokio::select! {
            biased;
            () = Box::pin(person.use_cluster()) => {}
            never = Box::pin(person.keep_backing_up(line, &backups)) => match never {},
        }
        Box::pin(person.restore_cluster(line, &backups)).await;
    }
    Box::pin(person().recover()).await;
}

impl Person<'_> {
    /// Waits for the nodes, and creates the claim between two backups. A late node is off until then.
    async fn begin(&self, backups: &RefCell<Vec<Backup>>) {
        let has_late_node = self.dice.one_in(2);
        if has_late_node {
            let late = self.operator.shape().node_names().pop().expect("there are nodes");
            self.cut_power(&late, self.dice.milliseconds(3_000..=6_000));
        }
        let class = &Key::new(Kind::StorageClass, "", manifests::DEFAULT_CLASS);
        self.operator
            .until_done(|client| async move { client.get(class).await })
            .await;
        let query = Query::new(Kind::Node, "");
        let nodes = self.operator.shape().nodes - usize::from(has_late_node);
        while !(self.client.list(&query).await).is_ok_and(|list| list.items.len() >= nodes) {
            sleep(LOOK).await;
        }
        let mut claim = manifests::claim(None);
        claim.metadata_mut().name = CLAIM.into();
        self.back_up(0, backups).await;
        self.operator.create(&claim).await;
        self.back_up(0, backups).await;
        // Then the database may begin on that node.
        if has_late_node && self.dice.one_in(2) {
            let all = self.operator.shape().nodes;
            self.wait_for(|view| view.ready_nodes().len() == all).await;
        }
    }

    /// Returns at the moment at which the cluster is lost, which may be in the middle of a command.
    async fn use_cluster(&self) {
        Box::pin(self.recover()).await;
        let commands = async {
            for _ in 0..self.dice.within(1..=3) {
                if self.dice.one_in(6) {
                    self.delete_and_rescue().await;
                    self.scenario.reach(RollbackPath::Rescued);
                } else if self.dice.one_in(4) {
                    self.lose_node_of_database().await;
                    self.run(Command::Restore).await;
                } else {
                    let command = self
                        .dice
                        .one_of(&[Command::Move, Command::Move, Command::Restore]);
                    self.run(command).await;
                }
                while !self.is_working(&self.view().await).await {
                    sleep(LOOK).await;
                }
                self.perhaps_delete_old_claims().await;
                sleep(self.dice.milliseconds(50..=500)).await;
            }
        };
        if timeout(self.dice.milliseconds(500..=15_000), Box::pin(commands))
            .await
            .is_err()
        {
            self.scenario.reach(RollbackPath::InterruptedCommand);
        }
    }

    async fn lose_node_of_database(&self) {
        let volume = self.view().await.volume.expect("the database runs");
        let name = persistent_volume::only_node(&volume).expect("the volume is a directory");
        self.cut_power(name, self.dice.milliseconds(4_000..=14_000));
        while !self.scenario.time_off(name).is_zero() {
            let nodes = self.view().await.nodes;
            match nodes.iter().find(|found| found.metadata().name == name) {
                Some(found) if node::is_declared_off(found) => {
                    return self.scenario.reach(RollbackPath::DeadAtSwap);
                }
                Some(found) if !node::is_ready(found) => self.declare_off(found).await,
                Some(_) | None => {}
            }
            sleep(LOOK).await;
        }
    }

    pub(super) fn cut_power(&self, node: &str, time: Duration) {
        self.scenario.note(&format!("{node} loses power for {time:?}"));
        self.scenario
            .lock()
            .off_until
            .insert(node.into(), elapsed() + time);
        self.operator.machine(node).call_for(Care::Reset);
    }

    /// Applies the database's manifest, and follows the advice until all nodes are back and the database runs.
    async fn recover(&self) {
        let database = manifests::stateful_set_with_claims(DATABASE, 1);
        self.operator.create(&database).await;
        tokio::select! {
            biased;
            () = Box::pin(self.follow_advice()) => {}
            never = Box::pin(self.watch_unknown_nodes()) => match never {},
        }
        self.scenario.note("the database runs");
        self.perhaps_delete_old_claims().await;
        sleep(REPORT_TIME / 3).await;
        let data = &mut self.scenario.lock().data;
        data.chosen.clear();
        data.chosen_empty = None;
    }

    async fn follow_advice(&self) {
        loop {
            let view = self.view().await;
            if self.are_all_nodes_back(&view) && self.is_working(&view).await {
                return;
            }
            if view.nodes.len() < self.operator.shape().nodes && self.scenario.lock().data.has_rows() {
                self.scenario.reach(RollbackPath::UnknownNode);
            }
            self.handle_silent_nodes(&view).await;
            // The person reads the messages in any order.
            match (self.dice.below(6), &view.incoming, view.newer()) {
                (0, Some(incoming), _) => {
                    self.scenario.reach(RollbackPath::Aborted);
                    self.abort(incoming).await;
                }
                (1 | 2, Some(incoming), None) => {
                    self.scenario.reach(RollbackPath::Repeated);
                    self.run(Command::of(incoming)).await;
                }
                (3 | 4, _, Some(newer)) => self.choose_generation(&view, &newer).await,
                (5, _, None) if view.doubt().is_some() => self.perhaps_keep(&view).await,
                (5, _, None) if view.volume.is_none() && self.are_all_nodes_back(&view) => {
                    self.adopt_directory(&view).await;
                }
                (5, None, None)
                    if view.volume.is_none()
                        && view.nodes.iter().any(|found| node::is_declared_off(found)) =>
                {
                    self.perhaps_keep(&view).await;
                }
                _ => {}
            }
            sleep(LOOK).await;
        }
    }

    /// Declaring a node off is no choice of data.
    async fn handle_silent_nodes(&self, view: &View) {
        for silent in &view.nodes {
            let is_off =
                !node::is_ready(silent) && !self.scenario.time_off(&silent.metadata().name).is_zero();
            if is_off
                && unknown_pods::is_set(silent)
                && !self.waits_for_nodes
                && !node::is_declared_off(silent)
            {
                self.declare_off(silent).await;
            }
        }
    }

    /// Goes on with the claim's data. Nobody chooses data that they have erased.
    async fn perhaps_keep(&self, view: &View) {
        let present = view.volume_name();
        let has_data = view.volume.is_none() || self.scenario.lock().data.is_protected(&present);
        let goes_on =
            self.are_all_nodes_back(view) || (has_data && !self.waits_for_nodes && self.dice.one_in(4));
        if goes_on && !view.claim.metadata().annotations.contains_key(ADOPT) {
            self.scenario.reach(RollbackPath::Doubted);
            if view.volume.is_some() {
                self.choose(&present);
            } else {
                self.scenario.lock().data.chosen_empty = Some(present.clone());
            }
            self.adopt(&present).await;
        }
    }

    async fn choose_generation(&self, view: &View, newer: &Generation) {
        if view.claim.metadata().annotations.contains_key(ADOPT) {
            return;
        }
        let present = view.volume_name();
        let has_present_data = self.scenario.lock().data.is_protected(&present);
        if has_present_data && self.dice.one_in(3) {
            self.scenario.reach(RollbackPath::Kept);
            self.choose(&present);
            self.adopt(&present).await;
        } else {
            self.scenario.reach(RollbackPath::Adopted);
            if newer.is_of_other_claim {
                self.offer(view, newer).await;
            }
            let pod = self.client.get_as::<Pod>("default", DATABASE_POD).await;
            let waiting = pod
                .ok()
                .filter(|pod| !pod::status(pod).container_statuses.is_empty());
            // The agent of the present directory has heard of the claim, and stays on until the pod is stopped.
            if let Some(pod) = waiting.filter(|pod| !pod::is_terminating(pod)) {
                let node = pod::spec(&pod).node_name.clone();
                let mut state = self.scenario.lock();
                if state
                    .off_until
                    .get(&node)
                    .is_none_or(|start| elapsed() > *start + REPORT_TIME)
                {
                    state
                        .data
                        .replaces
                        .insert((newer.node.clone(), newer.directory.clone()), (node, present));
                }
            }
            // This is no choice: the message promises the later data, so following it must cost no row.
            self.adopt(&newer.directory).await;
        }
    }

    /// Records that the person accepts the rows of this volume in place of the acknowledged ones.
    pub(super) fn choose(&self, volume: &str) {
        self.scenario.lock().data.chosen.insert(volume.into());
    }

    async fn perhaps_delete_old_claims(&self) {
        for old in self.view().await.old_claims {
            if self.dice.one_in(2) {
                let volume = &persistent_volume_claim::spec(&old).volume_name;
                self.scenario.note(&format!("deletes the old claim of {volume}"));
                self.scenario.reach(RollbackPath::DeletedOldClaim);
                self.scenario.lock().data.release(volume);
                self.delete(&old).await;
                if !volume.is_empty() && self.dice.one_in(2) {
                    self.scenario.note("erases it");
                    self.operator
                        .delete(
                            &Key::new(Kind::PersistentVolume, "", volume),
                            &DeleteOptions::default(),
                        )
                        .await;
                }
            }
        }
    }

    fn are_all_nodes_back(&self, view: &View) -> bool {
        let state = self.scenario.lock();
        let mut nodes = view.nodes.iter();
        state
            .off_until
            .values()
            .all(|start| elapsed() > *start + REPORT_TIME)
            && state
                .data
                .unknown_until
                .values()
                .all(|until| elapsed() > *until + LOOK)
            && nodes.len() == self.operator.shape().nodes
            && nodes.all(|found| node::is_ready(found) && !unknown_pods::owes_report(found))
    }

    /// Whether the database runs with the claim's volume, and no message asks for anything.
    async fn is_working(&self, view: &View) -> bool {
        if view.incoming.is_some()
            || view.newer().is_some()
            || view.doubt().is_some()
            || maintenance::condition(&view.claim).is_some()
        {
            return false;
        }
        let life = self.database().await;
        life.is_some_and(|life| life.volumes == [view.volume_name()] && life.from + LOOK < elapsed())
    }

    /// The running container of the database.
    pub(super) async fn database(&self) -> Option<Life> {
        let found = self.client.get_as::<Pod>("default", DATABASE_POD).await.ok()?;
        // Its init container has no volume.
        self.running(&found.metadata().uid)
            .filter(|life| life.member.is_some())
    }

    /// The running container of the pod with this uid.
    pub(super) fn running(&self, pod_uid: &str) -> Option<Life> {
        let mut lives = self.scenario.lives.all().into_iter();
        lives.find(|life| *life.id.pod_uid == *pod_uid && life.end.is_none())
    }

    pub(super) async fn view(&self) -> View {
        loop {
            match View::read(self.client.clone()).await {
                Ok(Some(view)) => return view,
                Ok(None) | Err(_) => sleep(LOOK).await,
            }
        }
    }

    pub(super) async fn wait_for(&self, is_done: impl Fn(&View) -> bool) {
        while !is_done(&self.view().await) {
            sleep(LOOK).await;
        }
    }
}
