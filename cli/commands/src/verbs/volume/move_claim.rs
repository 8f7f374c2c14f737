//! Owns `bosun volume move`: stops the claim's pods, and passes an archive from a pod on the old node to one on the new node.
//! `move.sh` has the steps that run in those pods.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bosun_client::{StreamReceiver, StreamSender};
use bosun_core::volumes::doubts;
use bosun_core::volumes::maintenance::RENEW;
use bosun_proto::Resource;
use bosun_proto::api::dialogue_input::Input;
use bosun_proto::api::dialogue_output::Output;
use bosun_proto::api::{DataEnd, DialogueStart};
use bosun_proto::core_v1::{
    Container, EmptyDirVolumeSource, Node, PersistentVolumeClaim, PodSpec, VolumeSource,
};
use bytes::Bytes;
use clap::Args as ClapArgs;
use tokio::time::{Instant, timeout};

use super::claim_users::ClaimUsers;
use super::swap::{Swap, SwapArgs};
use super::{facts, placement, pod_specs, repository};
use crate::command_context::CommandContext;
use crate::output::terminal::print_line;
use crate::verbs::cordon::node_name;

const SCRIPT: &str = concat!(include_str!("new_volume.sh"), include_str!("move.sh"));
/// How often the progress is printed.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node may take to report that a pod has ended.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// How much of a step's messages is kept.
const TEXT_BYTES_MAX: usize = 1_024;
/// The exit code of a step that another run of the command keeps out.
const BUSY_EXIT_CODE: i32 = 75;

/// The work of the other run must not be undone.
#[derive(Debug, thiserror::Error)]
#[error("another command is copying this claim: wait for it, or undo it with --abort")]
struct Busy;

/// The arguments.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The PersistentVolumeClaim
    #[arg(value_parser = super::claim_name)]
    claim: String,
    /// The node that gets the data
    #[arg(long, value_name = "NODE", required_unless_present = "abort")]
    to: Option<String>,
    /// The image of the two pods that copy. It needs bash, flock, and the GNU tar, findutils and coreutils
    #[arg(long, default_value = "debian:12-slim")]
    image: String,
    /// The user of those pods [default: root, or the user of the claim's pods where root is forbidden]
    #[arg(long, value_name = "UID")]
    user: Option<u32>,
    #[command(flatten)]
    swap: SwapArgs,
}

/// Moves a claim, or undoes an interrupted move.
pub(super) async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let swap = Swap::connect(context, &args.claim, &args.swap).await?;
    match args.to.as_deref().filter(|_| !args.swap.abort) {
        Some(to) => tokio::select! {
            result = swap.supervise(Box::pin(move_to(&swap, &args, node_name(to)))) => result,
            never = swap.renew_deadline() => match never {},
        },
        None => swap.supervise(swap.abort()).await,
    }
}

async fn move_to(swap: &Swap<'_>, args: &Args, to: &str) -> Result<()> {
    let name = swap.name;
    swap.check_generation().await?;
    if let Some(doubt) = doubts::first(&*swap.claim().await?) {
        bail!("cannot move pvc/{}: {}", swap.name, doubt.message);
    }
    let typed = format!("bosun volume move {name} --to {to}");
    // Before the claim is read, because the servers may be finishing an interrupted move right now.
    let earlier = swap.interrupted(&typed).await?;
    let claim = swap.claim().await?;
    let Some(from) = facts::node_of(&swap.client, swap.context.namespace(), name).await else {
        bail!(
            "pvc/{name} cannot be moved, because it has no volume on a single node; see `bosun describe pvc {name}`"
        );
    };
    if from == to {
        return Ok(print_line(&format!("pvc/{name} is on node {to} already"))?);
    }
    check_node(swap, &from, "wait for it, or use `bosun volume restore`").await?;
    check_node(swap, to, "choose another with --to").await?;
    let users = ClaimUsers::find(swap).await?;
    let mut container = Container {
        name: "main".into(),
        image: args.image.clone(),
        command: command(&["serve"]),
        ..Container::default()
    };
    let user = args.user.map(i64::from);
    repository::set_user(&swap.client, swap.context.namespace(), name, user, &mut container).await?;
    let mut filler = pod_spec(container.clone(), pod_specs::claim_source(&swap.incoming_name()));
    let mut reader = pod_spec(container, pod_specs::read_only_claim_source(name));
    users.set_groups(&mut filler, args.swap.group);
    users.set_groups(&mut reader, args.swap.group);
    // The scheduler would refuse a cordoned node.
    reader.node_name.clone_from(&from);
    pod_specs::tolerate(&mut reader, "");

    let mut wanted = swap.incoming_like(&claim, typed);
    // The claim's pods are down while the command copies, so the servers undo the move if the command dies.
    wanted
        .metadata_mut()
        .annotations
        .insert(RENEW.into(), "true".into());
    if earlier.is_none() {
        users.place(swap, &mut filler, Some(to)).await?;
    }
    let incoming = swap.begin(earlier, wanted, filler).await?;
    if let Err(error) = fill_and_swap(swap, &claim, &incoming, reader).await {
        if error.is::<Busy>() {
            return Err(error);
        }
        swap.undo(&incoming, error).await?;
    }
    print_line(&format!("pvc/{name} moved from node {from} to node {to}"))?;
    swap.tell_old_claim(&claim, &incoming);
    users.warn_of_other_claims(swap, to);
    placement::warn_of_shared_node(swap.context, &swap.client, name, None).await;
    Ok(())
}

/// Fails early for a node that cannot take part. A user who may not read nodes learns that from the waiting pod.
async fn check_node(swap: &Swap<'_>, name: &str, advice: &str) -> Result<()> {
    match swap.client.get_as::<Node>("", name).await {
        Ok(node) if !bosun_core::kinds::node::is_ready(&node) => bail!("node {name} is not ready; {advice}"),
        Err(error) if error.is_not_found() => bail!("node {name} does not exist; {advice}"),
        Ok(_) | Err(_) => Ok(()),
    }
}

fn pod_spec(container: Container, data: VolumeSource) -> PodSpec {
    let scratch = VolumeSource {
        empty_dir: Some(EmptyDirVolumeSource::default().into()),
        ..VolumeSource::default()
    };
    let mut spec = pod_specs::of(container);
    pod_specs::mount(&mut spec, "data", repository::DATA_PATH, data);
    pod_specs::mount(&mut spec, "tmp", "/tmp", scratch);
    spec
}

fn command(step: &[&str]) -> Vec<String> {
    let words = ["bash", "-c", SCRIPT, "move"].iter().chain(step);
    words.map(|&word| word.to_owned()).collect()
}

async fn fill_and_swap(
    swap: &Swap<'_>,
    claim: &PersistentVolumeClaim,
    incoming: &PersistentVolumeClaim,
    reader_spec: PodSpec,
) -> Result<()> {
    let filler = &incoming.metadata().name;
    let reader = &format!("{}.outgoing", swap.name);
    let copying = async {
        if run_step(swap, filler, &["prepare"]).await? == "verified" {
            return Ok(());
        }
        swap.stop_pods(incoming, claim).await?;
        swap.start_pod(incoming, reader, reader_spec).await?;
        // A stream from a dead node may stay open, but its pod fails.
        let digest = tokio::select! {
            digest = copy(swap, reader, filler) => digest?,
            Err(error) = swap.wait_for_success(incoming, reader) => return Err(error),
        };
        run_step(swap, filler, &["verify", &digest]).await.map(drop)
    };
    tokio::select! {
        result = swap.wait_for_success(incoming, filler) => result?,
        Err(error) = copying => {
            // A step also fails if the pod has just ended with a complete copy.
            let ending = timeout(REPORT_TIMEOUT, swap.wait_for_success(incoming, filler));
            if !matches!(ending.await, Ok(Ok(()))) {
                return Err(error);
            }
        }
    }
    swap.wait_for_claim(incoming, None).await
}

/// Copies the files. Returns the digest that the original has afterwards.
async fn copy(swap: &Swap<'_>, reader: &str, filler: &str) -> Result<String> {
    let terminal = swap.context.terminal;
    let bytes = run_step(swap, reader, &["size"]).await?;
    let total = facts::size(bytes.parse().context("du has not printed a size")?);
    terminal.note(&format!("copying {total}"));
    let (input, receiver) = start_step(swap, filler, &["receive", &bytes]).await?;
    let (_input, sender) = start_step(swap, reader, &["send"]).await?;
    let mut sent = 0;
    let mut told = Instant::now();
    let sending = async {
        let pass_on = async |chunk: Bytes| {
            sent += chunk.len() as u64;
            if told.elapsed() >= PROGRESS_INTERVAL {
                terminal.note(&format!("copied {} of about {total}", facts::size(sent)));
                told = Instant::now();
            }
            // If the receiver has ended, its exit says why.
            input.send(Input::Data(chunk)).await.unwrap_or_default();
        };
        finish_step(reader, sender, pass_on).await?;
        input.send(Input::End(DataEnd {})).await.unwrap_or_default();
        anyhow::Ok(())
    };
    tokio::try_join!(sending, finish_step(filler, receiver, async |_| {}))?;
    terminal.note("verifying the copy");
    run_step(swap, reader, &["digest"]).await
}

/// Runs a step of the script, and returns what it has printed.
async fn run_step(swap: &Swap<'_>, pod: &str, step: &[&str]) -> Result<String> {
    let (_input, output) = start_step(swap, pod, step).await?;
    let mut printed = Vec::new();
    finish_step(pod, output, async |chunk| keep(&mut printed, &chunk)).await?;
    Ok(String::from_utf8_lossy(&printed).trim().to_owned())
}

async fn start_step(swap: &Swap<'_>, pod: &str, step: &[&str]) -> Result<(StreamSender, StreamReceiver)> {
    let start = DialogueStart {
        namespace: swap.context.namespace().to_owned(),
        pod: pod.to_owned(),
        command: command(step),
        stdin: true,
        ..DialogueStart::default()
    };
    // Without its type, the error undoes the move: a broken stream cannot be resumed, and the claim's pods are down.
    let streams = swap.client.exec(start).await;
    streams.map_err(|error| anyhow::anyhow!("cannot run a command in pod/{pod}: {error}"))
}

async fn finish_step(
    pod: &str,
    mut output: StreamReceiver,
    mut on_data: impl AsyncFnMut(Bytes),
) -> Result<()> {
    let mut errors = Vec::new();
    loop {
        match output.next().await {
            Ok(Some(Output::Data(chunk))) => on_data(chunk).await,
            Ok(Some(Output::Stderr(chunk))) => keep(&mut errors, &chunk),
            Ok(Some(Output::End(_))) => {}
            Ok(Some(Output::ExitCode(BUSY_EXIT_CODE))) => return Err(Busy.into()),
            Ok(Some(Output::ExitCode(code))) => {
                ensure!(
                    code == 0,
                    "the copy failed in pod/{pod} with exit code {code}: {}",
                    String::from_utf8_lossy(&errors).trim()
                );
                return Ok(());
            }
            Ok(None) => bail!("the connection to pod/{pod} has ended before the copy"),
            Err(error) => bail!("the connection to pod/{pod} broke: {error}"),
        }
    }
}

fn keep(text: &mut Vec<u8>, chunk: &[u8]) {
    text.extend_from_slice(chunk);
    text.truncate(TEXT_BYTES_MAX);
}
