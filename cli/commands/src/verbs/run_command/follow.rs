//! Starts one Job, prints its output, and cancels it at Ctrl-C. The client resumes the output after a change of leader.

use super::gaps::Gaps;
use super::interactive;
use super::start_failure::start_failure;
use crate::command_context::CommandContext;
use crate::failure::Advice;
use crate::output::line_prefix::Prefixer;
use crate::output::terminal::{Colour, eprint_bytes, print_bytes};
use crate::signals::Stop;
use crate::verbs::{pod_problems, restricted_container};
use anyhow::{Result, anyhow, bail};
use bosun_client::{ApiError, ChangeKind, Client, JobEvent, Query, Step};
use bosun_core::kinds::pod::{phase, status};
use bosun_core::kinds::pod_security::needs_isolation;
use bosun_proto::api::job_result::Outcome;
use bosun_proto::api::run_job_request::Work;
use bosun_proto::api::{ContainerExit, FollowJobRequest, JobOutput, JobResult, RunJobRequest};
use bosun_proto::batch_v1::Job;
use bosun_proto::core_v1::{Namespace, Pod};
use bosun_proto::{Kind, Object};
use futures::FutureExt as _;
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The exit code after Ctrl-C, as in a shell.
const INTERRUPTED: u8 = 130;
/// How often to check whether a Job's pods can start at all.
const START_CHECK_INTERVAL: Duration = Duration::from_secs(35);
/// How long to wait for the Job's result after a command with `-i` has ended. The Job of an evicted pod may go on.
const RESULT_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTION_LOST: &str =
    "Input and output may be incomplete. The node kills the command, and does not run it again.";

/// The reasons for waiting that the user has seen.
type Told = RefCell<BTreeSet<String>>;

/// Runs a Job for a command.
#[derive(Clone, Copy)]
pub(crate) struct Follower<'a> {
    pub(super) context: &'a CommandContext,
    pub(super) client: &'a Client,
    pub(super) stop: &'a Stop,
    /// The node to name before each line, if the command runs on several.
    pub(super) node: Option<&'a str>,
    /// The command gets this program's standard streams.
    pub(super) is_interactive: bool,
    /// The command that gets this program's terminal.
    pub(super) on_terminal: Option<&'a [OsString]>,
    /// The user has named an image, and is told if the command runs without it.
    pub(super) names_image: bool,
    /// Gets the output in place of standard output.
    pub(super) captured: Option<&'a RefCell<Vec<u8>>>,
}

impl<'a> Follower<'a> {
    /// A follower that only prints the output.
    pub(crate) fn new(context: &'a CommandContext, client: &'a Client, stop: &'a Stop) -> Self {
        Self {
            context,
            client,
            stop,
            node: None,
            is_interactive: false,
            on_terminal: None,
            names_image: false,
            captured: None,
        }
    }

    /// Collects the output instead of printing it.
    pub(crate) fn capturing(self, output: &'a RefCell<Vec<u8>>) -> Self {
        Self {
            captured: Some(output),
            ..self
        }
    }

    /// Runs a Job, of which only the spec is required. Returns the exit code.
    pub(super) async fn run(self, mut job: Value) -> Result<u8> {
        if self.is_interrupted() {
            return Ok(INTERRUPTED);
        }
        job["apiVersion"] = json!("batch/v1");
        job["kind"] = json!("Job");
        let namespace = self.context.namespace();
        // A user who may not read the namespace can still run commands.
        if let Ok(stored) = self.client.get_as::<Namespace>("", namespace).await {
            let container = &mut job["spec"]["template"]["spec"]["containers"][0];
            if needs_isolation(&stored) && container["image"].is_null() {
                bail!(
                    "the Pod Security level of namespace {namespace} allows no host processes; add --image"
                );
            }
            if container["securityContext"].is_null() {
                restricted_container::adapt(&stored, container);
            }
        }
        let request = RunJobRequest {
            namespace: namespace.to_owned(),
            work: Some(Work::Manifest(job.to_string())),
            ..RunJobRequest::default()
        };
        let started = self.client.start_job(request).await?;
        let name = &started.name;
        self.context.warn_all(&format!("job/{name}"), &started.warnings);
        self.finish_or_cancel(name).await
    }

    fn is_interrupted(self) -> bool {
        self.stop.requested().now_or_never().is_some()
    }

    /// Follows a Job that exists. Returns the exit code.
    pub(crate) async fn finish_or_cancel(self, name: &str) -> Result<u8> {
        let may_run = || {
            Advice(format!(
                "The command may still run: see `bosun logs -f job/{name}`."
            ))
        };
        let told = Told::default();
        let mut following = if self.is_interactive {
            self.interact(name, &told).boxed_local()
        } else {
            self.follow(name, &told).boxed_local()
        };
        let given_up = tokio::select! {
            followed = &mut following => match followed {
                Ok(code) => return Ok(code),
                Err(error) if error.is::<ApiError>() && !self.is_interactive => return Err(error.context(may_run())),
                // The reader of the output has left, as `head` does.
                Err(error) => Err(error),
            },
            never = self.tell_refusals(name, &told) => match never {},
            why = self.wait_for_start_failure(name) => Err(anyhow!("job/{name} was cancelled: {why}")),
            () = self.stop.requested() => Ok(INTERRUPTED),
        };
        if let Err(error) = self.client.cancel_job(self.context.namespace(), name).await {
            return Err(anyhow::Error::from(error).context(may_run()));
        }
        let ending = async {
            if given_up.is_ok() {
                let subject = self.subject(name);
                self.context.terminal.note(&format!(
                    "{subject}: waiting for the command to end; Ctrl-C again returns at once"
                ));
                drop(following.await);
            }
            // The command may outlast the reader of its output.
            let mut pods = self.client.follow(self.placed_pods(name));
            let mut is_current = false;
            while let Ok(step) = pods.next().await {
                is_current |= matches!(step, Step::CaughtUp);
                if is_current && pods.known().is_empty() {
                    break;
                }
            }
        };
        tokio::select! {
            () = ending => {}
            () = self.stop.requested_again() => {}
        }
        given_up
    }

    /// Attaches once, because no input can be sent twice.
    async fn interact(self, name: &str, told: &Told) -> Result<u8> {
        let start = tokio::select! {
            start = interactive::wait_for_pod(self.client, self.placed_pods(name)) => start?,
            code = self.follow(name, told) => return Ok(code?.max(1)),
        };
        if self.is_interrupted() {
            return Ok(INTERRUPTED);
        }
        let stream = self.client.attach(start.clone()).await?;
        if let Some(words) = self.on_terminal {
            return interactive::on_terminal(self.context, self.client, start, words, stream).await;
        }
        match interactive::forward(self.context, self.stop, stream).await {
            Ok(code) => match timeout(RESULT_TIMEOUT, self.follow(name, told)).await {
                // A command that is stopped may still exit with 0.
                Ok(Ok(of_job)) if code == 0 => Ok(of_job),
                Ok(_) | Err(_) => Ok(code),
            },
            Err(error) if error.is::<std::io::Error>() => Err(error),
            // The Job stays, and shows how the command has ended.
            Err(error) => {
                self.context.terminal.error(&format!(
                    "job/{name}: the connection to the command broke: {error}\n{CONNECTION_LOST}"
                ));
                Ok(1)
            }
        }
    }

    /// The Job's pods that have a node and have not ended.
    fn placed_pods(self, name: &str) -> Query {
        Query::new(Kind::Pod, self.context.namespace())
            .labels(&format!("job-name={name}"))
            .fields("spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed")
    }

    async fn wait_for_start_failure(self, name: &str) -> String {
        let mut ended_before = None;
        loop {
            sleep(START_CHECK_INTERVAL).await;
            // The other indexes of an array may be between two pods.
            let job = self
                .client
                .get_as::<Job>(self.context.namespace(), name)
                .await
                .ok();
            let ended = job.and_then(|job| {
                job.status
                    .as_ref()
                    .map(|status| (status.succeeded, status.failed))
            });
            if std::mem::replace(&mut ended_before, ended) == ended
                && let Ok(pods) = self.client.list_as::<Pod>(self.placed_pods(name)).await
                && let Some(why) = start_failure(pods.iter().map(|pod| &**pod), self.context.now())
            {
                return why;
            }
        }
    }

    async fn follow(self, name: &str, told: &Told) -> Result<u8> {
        let terminal = self.context.terminal;
        let subject = self.subject(name);
        let mut events = self.client.follow_job(FollowJobRequest {
            namespace: self.context.namespace().to_owned(),
            name: name.to_owned(),
            cursor: String::new(),
        });
        let mut gaps = Gaps::default();
        // The exit code of the last attempt of each index.
        let mut codes = BTreeMap::new();
        let mut checks_image = self.names_image;
        while let Some(event) = events.next().await? {
            if let JobEvent::Output(JobOutput { source, .. }) | JobEvent::Exit(ContainerExit { source, .. }) =
                &event
                && let Some(source) = source
                && std::mem::take(&mut checks_image)
            {
                self.tell_unused_image(&source.pod).boxed_local().await;
            }
            match event {
                JobEvent::Progress(progress) => {
                    if codes.is_empty() {
                        self.tell_wait(name, progress.obstacle, told);
                    }
                }
                JobEvent::Output(output) => self.print(&output)?,
                JobEvent::Gap(_) if self.is_interactive => {}
                JobEvent::Gap(gap) => {
                    terminal.warning(&format!("{subject}: the output is incomplete: {}", gap.message));
                    gaps.add(gap.source);
                }
                JobEvent::Exit(exit) => {
                    let index = exit.source.as_ref().and_then(|source| source.index);
                    codes.insert(index, exit.exit_code);
                    gaps.note_exit(&exit);
                    self.tell_exit(&subject, index, &exit);
                }
                JobEvent::Result(result) => {
                    let highest = codes.into_values().max().filter(|code| *code != 0);
                    let code = self.exit_code(&subject, &result, highest);
                    // A script must not take a part of the output for the whole.
                    if code == 0 && gaps.lacks_output() {
                        terminal.error(&format!(
                            "{subject} has succeeded, but a part of its output is missing"
                        ));
                        return Ok(1);
                    }
                    return Ok(code);
                }
            }
        }
        bail!("the output of job/{name} ended without a result")
    }

    /// Says that a pod runs without its image, if it does.
    async fn tell_unused_image(self, pod: &str) {
        let Some(pod) = self.started_pod(pod).await else {
            return;
        };
        if let Some(unused) = pod_problems::unused_image(&pod) {
            pod_problems::tell_unused_image(self.context.terminal, &pod, &unused);
        } else if let Some(advice) = pod_problems::image_advice(&pod) {
            self.context.terminal.note(&format!("note: {advice}"));
        }
    }

    /// Waits for the status of a pod, which can arrive after its first output. `None` if the pod is gone, or the user may not read pods.
    async fn started_pod(self, name: &str) -> Option<Arc<Pod>> {
        let query = Query::new(Kind::Pod, self.context.namespace()).fields(&format!("metadata.name={name}"));
        let mut pods = self.client.follow(query);
        loop {
            if let Step::Change(change) = pods.next().await.ok()?
                && let Object::Pod(pod) = change.object
                && status(&pod).phase != phase::PENDING
            {
                return Some(pod);
            }
            if pods.known().is_empty() {
                return None;
            }
        }
    }

    /// Says why admission refuses the Job's pods, which only Events tell.
    async fn tell_refusals(self, name: &str, told: &Told) -> Infallible {
        let fields = format!("reason=FailedCreate,involvedObject.name={name}");
        let mut events = self
            .client
            .follow(Query::new(Kind::Event, self.context.namespace()).fields(&fields));
        // A user who may not read Events can still run commands.
        while let Ok(step) = events.next().await {
            if let Step::Change(change) = step
                && let (ChangeKind::Added, Object::Event(event)) = (change.kind, change.object)
            {
                self.tell_wait(name, event.message.clone(), told);
            }
        }
        std::future::pending().await
    }

    /// Says each reason once. The wait for room in a quota comes both as progress and as an Event.
    fn tell_wait(self, name: &str, why: String, told: &Told) {
        let note = format!("{} waits: {why}", self.subject(name));
        if !why.is_empty() && told.borrow_mut().insert(why) {
            self.context.terminal.note(&note);
        }
    }

    fn subject(self, name: &str) -> String {
        self.node
            .map_or_else(|| format!("job/{name}"), |node| format!("node {node}"))
    }

    /// The exit code for a result. Reports a failure that no exit code of the command explains.
    fn exit_code(self, subject: &str, result: &JobResult, highest: Option<i32>) -> u8 {
        let why = match (result.outcome(), highest) {
            (Outcome::Complete, _) => return 0,
            (Outcome::Failed, Some(code)) => return u8::try_from(code).unwrap_or(1),
            (Outcome::Unknown, _) => format!(
                "its result is unknown: {}; check the work, and record the result with `bosun resolve`",
                result.message
            ),
            (Outcome::Deleted, _) if self.is_interrupted() => return INTERRUPTED,
            (Outcome::Deleted, _) => "the Job was deleted before it ended".to_owned(),
            // The message begins with the cause, and names the reason.
            (Outcome::Failed, _) if !["", &result.reason].contains(&&*result.cause) => result.message.clone(),
            (Outcome::Failed | Outcome::Unspecified, _) => format!("{}: {}", result.reason, result.message),
        };
        self.context.terminal.error(&format!("{subject}: {why}"));
        1
    }

    fn print(self, output: &JobOutput) -> std::io::Result<()> {
        let bytes: &[u8] = if output.raw.is_empty() {
            output.text.as_bytes()
        } else {
            &output.raw
        };
        if let Some(captured) = self.captured {
            captured.borrow_mut().extend_from_slice(bytes);
            return Ok(());
        }
        if self.is_interactive {
            // The log has only the node's remarks.
            return eprint_bytes(bytes);
        }
        let index = output.source.as_ref().and_then(|source| source.index);
        let Some(label) = index
            .map(|index| index.to_string())
            .or_else(|| self.node.map(str::to_owned))
        else {
            return print_bytes(bytes);
        };
        let prefix = self.context.terminal.paint(Colour::Cyan, &format!("{label} | "));
        print_bytes(&Prefixer::default().lines(&prefix, bytes))
    }

    /// Reports a failure, unless the exit code of this program says everything about it.
    fn tell_exit(self, subject: &str, index: Option<i32>, exit: &ContainerExit) {
        let is_ordinary = exit.reason == "Error" && exit.message.is_empty();
        if exit.exit_code == 0 || (is_ordinary && index.is_none() && self.node.is_none()) {
            return;
        }
        let mut parts = vec![subject.to_owned()];
        parts.extend(index.map(|index| format!("index {index}")));
        parts.push(format!("exit code {}", exit.exit_code));
        if !is_ordinary {
            parts.extend(
                [&exit.reason, &exit.message]
                    .into_iter()
                    .filter(|text| !text.is_empty())
                    .cloned(),
            );
        }
        self.context.terminal.error(&parts.join(": "));
    }
}
