//! Carries out a run: applies the manifests, follows their objects, shows them, and prints a summary at the end.

use super::display::StatusDisplay;
use super::output::{LastLines, PrintedLines, Readers};
use super::progress::{FOLLOWED, FOLLOWED_EVENTS, Progress, Source, is_work};
use super::summary::{self, Summary};
use crate::command_context::{CommandContext, DEFAULT_NAMESPACE};
use crate::failure::{AlreadyReported, render};
use crate::manifest::{ManifestObject, Manifests};
use crate::output::terminal::{print_line, print_lines};
use crate::signals::Stop;
use crate::verbs::apply::{self, Conflicts, Outcome, ToldWarnings};
use anyhow::{Result, bail};
use bosun_client::{ApiError, Change, ChangeKind, Client, Query, Step};
use bosun_core::admission::node_loss_policy::CANNOT_BE_PAUSED;
use bosun_proto::core_v1;
use bosun_proto::meta_v1::ObjectMeta;
use bosun_proto::{Key, Kind, Object};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;

/// How many changes may wait to be taken in.
const CHANGES_WAITING_MAX: usize = 1_024;
/// How often the status block is redrawn.
const REDRAW: Duration = Duration::from_millis(100);
/// How long to wait for more output once the work is done. The time starts again with each piece that arrives.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The same if only the output of failed or lost pods is left, whose node may be dead.
const DRAIN_FAILED_TIMEOUT: Duration = Duration::from_secs(5);

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finish {
    /// All work has ended.
    Done,
    /// The user has stopped it.
    Interrupted,
    /// The containers that the run waits for cannot start.
    CannotStart,
    /// The cluster no longer answers.
    Lost,
}

/// One run.
pub(super) struct Runner<'a> {
    context: &'a CommandContext,
    client: Client,
    stop: Stop,
    until_interrupted: bool,
    /// Server and agent are in this process, so no network can come between them.
    pub(super) has_own_cluster: bool,
    was_cut_off: bool,
    /// There are changes that the status does not show yet.
    has_news: bool,
    progress: Progress,
    readers: Readers,
    last_lines: LastLines,
    show: StatusDisplay,
    changes_sender: mpsc::Sender<Result<Change, ApiError>>,
    changes: mpsc::Receiver<Result<Change, ApiError>>,
    /// What feeds the changes; ended with the run.
    tasks: JoinSet<()>,
}

/// Something to react to.
enum RunEvent {
    Change(Change),
    PrintedLines(PrintedLines),
    Tick,
    Stop,
    Lost(anyhow::Error),
}

/// Makes the namespaces that the manifests live in and do not bring: a cluster made for them has none.
pub(super) async fn make_namespaces(
    context: &CommandContext,
    client: &Client,
    manifests: &[ManifestObject],
) -> Result<()> {
    let metadata = || {
        manifests
            .iter()
            .map(|manifest| (manifest.object.kind(), manifest.object.metadata()))
    };
    let brought: BTreeSet<&str> = metadata()
        .filter(|(kind, _)| *kind == Kind::Namespace)
        .map(|(_, metadata)| metadata.name.as_str())
        .collect();
    let mut needed: BTreeSet<&str> = metadata()
        .map(|(_, metadata)| metadata.namespace.as_str())
        .collect();
    needed.retain(|name| !name.is_empty() && *name != DEFAULT_NAMESPACE && !brought.contains(name));
    for name in needed {
        let metadata = ObjectMeta {
            name: name.to_owned(),
            ..ObjectMeta::default()
        };
        let namespace = core_v1::Namespace {
            metadata: Some(metadata),
            ..Default::default()
        };
        match client.create(&Object::from(namespace), false).await {
            Err(error) if !error.is_already_exists() => {
                return Err(anyhow::Error::from(error).context(format!("namespace {name}")));
            }
            Ok(_) | Err(_) => context.terminal.note(&format!("namespace/{name} created")),
        }
    }
    Ok(())
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        context: &'a CommandContext,
        client: Client,
        stop: Stop,
        until_interrupted: bool,
    ) -> Self {
        let (changes_sender, changes) = mpsc::channel(CHANGES_WAITING_MAX);
        // The status is redrawn in place while output is read, so nothing else may print then.
        let silent = client.clone().with_delay_notice(|_| {});
        Self {
            context,
            readers: Readers::new(silent),
            client,
            stop,
            until_interrupted,
            has_own_cluster: false,
            was_cut_off: false,
            has_news: true,
            progress: Progress::default(),
            last_lines: LastLines::default(),
            show: StatusDisplay::new(context.terminal),
            changes_sender,
            changes,
            tasks: JoinSet::new(),
        }
    }

    /// Whether everything in the files was applied, all work succeeded, and its output was shown.
    pub(super) fn has_succeeded(&self) -> bool {
        self.progress.has_succeeded() && !self.progress.lacks_output()
    }

    /// What was applied, as far as it is still there.
    pub(super) fn roots(&self) -> Vec<Key> {
        let present = self.progress.roots().filter(|root| !self.progress.is_gone(root));
        present.map(Object::key).collect()
    }

    /// Carries out the manifests. `lost` completes when the cluster itself has failed.
    pub(super) async fn run(
        &mut self,
        manifests: &Manifests,
        lost: impl Future<Output = anyhow::Error>,
    ) -> Result<Finish> {
        for document in &manifests.refused {
            self.progress.add_missing(document.may_be_work());
        }
        let stop = self.stop.clone();
        tokio::select! {
            applied = self.apply(&manifests.objects) => applied?,
            () = stop.requested() => {
                // The rest is not applied any more.
                self.progress.add_missing(true);
                return Ok(Finish::Interrupted);
            }
        }
        self.say_when_it_ends();
        self.follow();
        let finish = self.watch(lost).await?;
        self.show.clear();
        Ok(finish)
    }

    /// Continues to show output, and nothing else, during the cleanup.
    pub(super) async fn show_output_during(&mut self, ending: impl Future<Output = ()>) -> Result<()> {
        let mut ending = std::pin::pin!(ending);
        let mut is_over = false;
        while !is_over {
            tokio::select! {
                () = &mut ending => is_over = true,
                Some(Ok(change)) = self.changes.recv() => self.take_in(&change),
                told = self.readers.next() => self.print(told)?,
            }
        }
        Ok(())
    }

    async fn apply(&mut self, manifests: &[ManifestObject]) -> Result<()> {
        let mut told = ToldWarnings::default();
        // Pods start within milliseconds, and must find the Services that come later in the files.
        let (first, rest): (Vec<_>, Vec<_>) = manifests
            .iter()
            .partition(|manifest| matches!(manifest.object.kind(), Kind::Namespace | Kind::Service));
        for manifest in first.into_iter().chain(rest) {
            let mut applied = match apply::apply(&self.client, manifest, Conflicts::Overwrite, false).await {
                Ok(applied) => applied,
                Err(error) => {
                    self.context.tell_failure(manifest, error)?;
                    self.progress.add_missing(is_work(&manifest.object));
                    continue;
                }
            };
            if self.has_own_cluster {
                applied
                    .warnings
                    .retain(|warning| !warning.contains(CANNOT_BE_PAUSED));
            }
            self.context
                .warn_all(&manifest.reference(), &told.news(applied.warnings));
            self.show
                .note(&format!("{} {}", manifest.reference(), applied.outcome.word()));
            if applied.outcome != Outcome::Created && self.progress.outcome(&applied.object).is_some() {
                let name = manifest.reference();
                bail!(
                    "{name} is in this cluster and has ended already; `bosun delete {name}` makes room to run it again"
                );
            }
            self.progress.add_root(&applied.object);
        }
        if self.progress.roots().next().is_none() {
            return Err(AlreadyReported.into());
        }
        Ok(())
    }

    fn say_when_it_ends(&mut self) {
        let has_work = self.progress.work().next().is_some();
        let all_work = self.progress.work().count() == self.progress.roots().count();
        if self.until_interrupted {
            self.show.note("Running until Ctrl-C.");
        } else if !has_work && self.progress.is_done() {
            self.show
                .note("Nothing is left to wait for; --until-interrupted goes on.");
        } else if !has_work && self.progress.is_complete() {
            self.show
                .note("Nothing in the files ends by itself: running until Ctrl-C.");
        } else if !has_work {
            self.show
                .note("The rest of the files runs until Ctrl-C, because nothing in it ends by itself.");
        } else if !all_work {
            self.show
                .note("Ends when the Jobs have ended; --until-interrupted goes on.");
        }
    }

    /// The namespaces whose objects matter to this run.
    fn namespaces(&self) -> BTreeSet<String> {
        let own = self
            .progress
            .roots()
            .map(|root| root.metadata().namespace.clone());
        own.filter(|namespace| !namespace.is_empty()).collect()
    }

    /// Follows everything that may grow out of the manifests.
    fn follow(&mut self) {
        for namespace in self.namespaces() {
            let objects = FOLLOWED.iter().map(|kind| Query::new(*kind, &namespace));
            let events = Query::new(Kind::Event, &namespace).fields(FOLLOWED_EVENTS);
            for query in objects.chain([events]) {
                // Somebody who may run Jobs may perhaps not read these kinds.
                let is_optional = matches!(query.kind, Kind::Event | Kind::ReplicationController);
                let mut follow = self.client.follow(query);
                let sender = self.changes_sender.clone();
                bosun_host::spawn_in(&mut self.tasks, async move {
                    loop {
                        let news = match follow.next().await {
                            Ok(Step::CaughtUp) => continue,
                            Ok(Step::Change(change)) => Ok(change),
                            Err(error) if is_optional || error.is_unknown_kind() => return,
                            Err(error) => Err(error),
                        };
                        let is_last = news.is_err();
                        if sender.send(news).await.is_err() || is_last {
                            return;
                        }
                    }
                });
            }
        }
    }

    async fn watch(&mut self, lost: impl Future<Output = anyhow::Error>) -> Result<Finish> {
        let stop = self.stop.clone();
        let mut lost = std::pin::pin!(lost);
        let mut ticks = tokio::time::interval(REDRAW);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        loop {
            let news = tokio::select! {
                Some(change) = self.changes.recv() => change.map_or_else(|error| RunEvent::Lost(error.into()), RunEvent::Change),
                told = self.readers.next() => RunEvent::PrintedLines(told),
                _ = ticks.tick() => RunEvent::Tick,
                () = stop.requested() => RunEvent::Stop,
                why = &mut lost => RunEvent::Lost(why),
            };
            match news {
                RunEvent::Change(change) => self.take_in(&change),
                RunEvent::PrintedLines(told) => self.print(told)?,
                RunEvent::Tick => {
                    if !self.until_interrupted
                        && let Some(why) = self.progress.start_failure(self.context.now())
                    {
                        self.show.clear();
                        self.context.terminal.error(&why);
                        return Ok(Finish::CannotStart);
                    }
                    self.say_when_cut_off();
                    // Only durations change by themselves, and only the block shows them.
                    if std::mem::take(&mut self.has_news) || self.show.is_live() {
                        self.show.status(&self.progress, self.context.now());
                    }
                }
                RunEvent::Stop => {
                    self.show.note("Stopping.");
                    return Ok(Finish::Interrupted);
                }
                RunEvent::Lost(why) => {
                    self.show.clear();
                    let told = why
                        .downcast_ref::<ApiError>()
                        .map_or_else(|| render(&why), ToString::to_string);
                    self.context.terminal.error(&format!(
                        "the cluster is lost: {told}\nWhat is known of the run so far:"
                    ));
                    return Ok(Finish::Lost);
                }
            }
            if self.progress.is_done() && !self.until_interrupted {
                self.drain().await?;
                return Ok(Finish::Done);
            }
        }
    }

    /// Says that the servers do not answer. Otherwise a run would seem to hang while the client retries.
    fn say_when_cut_off(&mut self) {
        let disconnected = self.client.is_disconnected();
        if std::mem::replace(&mut self.was_cut_off, disconnected) == disconnected {
            return;
        }
        let seconds = super::RETRY_TIMEOUT.0.as_secs();
        self.show.note(&if disconnected {
            format!("The cluster does not answer; trying again for {seconds} s.")
        } else {
            "The cluster answers again.".to_owned()
        });
    }

    fn take_in(&mut self, change: &Change) {
        for source in self.progress.observe(change) {
            if let Some(pod) = self.progress.pod(&source.uid) {
                self.show.unused_image(pod);
            }
            self.readers.start(source);
        }
        if change.kind == ChangeKind::Deleted && self.progress.forget(&change.object) {
            self.last_lines.forget(&change.object.metadata().name);
        }
        self.has_news = true;
    }

    fn print(&mut self, told: PrintedLines) -> Result<()> {
        match told {
            PrintedLines::Chunk(source, bytes) => {
                self.last_lines.push(&source.pod, &bytes);
                self.show.output(&self.name(&source), &bytes)?;
            }
            PrintedLines::Gap(source, reason) => self.tell_gap(&source, &reason),
            PrintedLines::Ended(_) => {}
        }
        Ok(())
    }

    fn tell_gap(&mut self, source: &Source, reason: &str) {
        self.progress.add_gap(&source.uid);
        self.show.clear();
        let name = self.name(source);
        self.context
            .terminal
            .warning(&format!("{name}: the output is incomplete: {reason}"));
    }

    /// The runs of ended pods that are still being read.
    fn unread(&self) -> impl Iterator<Item = &Source> {
        self.readers
            .open()
            .filter(|source| self.progress.is_over(&source.uid))
    }

    /// The pod's name; with the container's, where it has several.
    fn name(&self, source: &Source) -> String {
        if self.progress.has_several_containers(&source.uid) {
            format!("{}/{}", source.pod, source.container)
        } else {
            source.pod.clone()
        }
    }

    /// Shows the rest of the output. A Job may be known to have ended before its last pods are.
    async fn drain(&mut self) -> Result<()> {
        for namespace in self.namespaces() {
            let pods = self.client.list(&Query::new(Kind::Pod, &namespace)).await;
            for object in pods.map(|list| list.items).unwrap_or_default() {
                self.take_in(&Change {
                    kind: ChangeKind::Modified,
                    object,
                });
            }
        }
        while self.unread().next().is_some() {
            let is_needed = self
                .unread()
                .any(|source| self.progress.needs_output(&source.uid));
            let limit = if is_needed {
                DRAIN_TIMEOUT
            } else {
                DRAIN_FAILED_TIMEOUT
            };
            let told = tokio::select! {
                told = self.readers.next() => told,
                () = tokio::time::sleep(limit) => break,
                () = self.stop.requested() => break,
            };
            self.print(told)?;
        }
        let late: Vec<Source> = self.unread().cloned().collect();
        for source in &late {
            self.tell_gap(source, "its end did not arrive in time");
        }
        self.show.status(&self.progress, self.context.now());
        Ok(())
    }

    /// A summary of the run so far.
    pub(super) fn summary(&self) -> Summary {
        summary::summarize(&self.progress, &self.last_lines, self.context.now())
    }

    /// Prints a summary.
    pub(super) fn print_summary(&mut self, summary: &Summary) -> Result<()> {
        self.show.clear();
        print_line("")?;
        print_lines(summary.table.iter().cloned())?;
        for failure in &summary.failures {
            self.context.terminal.error(failure);
        }
        if self.progress.lacks_output() {
            self.context.terminal.error("the output above is incomplete; write large results to a claim, or use `bosun run -i -- COMMAND`");
        }
        Ok(())
    }
}
