//! Owns `bosun exec`: a command beside a container, with its exit code. Also which pod is meant, for all verbs that talk to one.

use crate::command_context::CommandContext;
use crate::output::names::reference;
use crate::pod_stream::Streams;
use anyhow::{Result, bail};
use bosun_client::{Client, Query};
use bosun_core::kinds;
use bosun_proto::api::DialogueStart;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource as _};
use clap::Args as ClapArgs;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::sync::Arc;

use super::ownership::{parse_pod_or_owner, pod_controllers, pods_of};

/// The arguments of `exec`.
#[derive(Debug, ClapArgs)]
#[command(
    after_help = "Examples:\n  bosun exec hello-x7k2p -- ls -l\n  bosun exec -it deploy/web -- sh\n  bosun exec -i db -- psql <dump.sql"
)]
pub struct Args {
    /// A pod, or KIND/NAME of what owns pods: job/x, deploy/x
    #[arg(value_name = "POD")]
    what: String,
    /// The container
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    #[command(flatten)]
    streams: Streams,
    /// The command, after --
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// Runs the command and ends as it does.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let pod = running_pod(context, &client, &args.what).await?;
    let streams = args.streams.that_exist(context);
    let start = DialogueStart {
        container: args.container.unwrap_or_default(),
        stdin: streams.stdin,
        tty: streams.tty,
        ..start_of(&pod)
    };
    let words = args.command.into_iter().map(|word| word.into_vec().into());
    let stream = client.exec(start.with_words(words.collect())).await?;
    streams.forward(context, stream).await
}

/// The start of a stream to a pod, with all other fields at their defaults.
pub(super) fn start_of(pod: &Pod) -> DialogueStart {
    DialogueStart {
        namespace: pod.metadata().namespace.clone(),
        pod: pod.metadata().name.clone(),
        ..DialogueStart::default()
    }
}

/// The pod that a word names: by its name or, as KIND/NAME, by its owner. Then it is the youngest that is ready, or that runs.
pub(super) async fn running_pod(context: &CommandContext, client: &Client, word: &str) -> Result<Arc<Pod>> {
    let key = parse_pod_or_owner(context, word)?;
    if key.kind == Kind::Pod {
        return Ok(client.get_as::<Pod>(&key.namespace, &key.name).await?);
    }
    let owner = client.get(&key).await?;
    let all = client
        .list_as::<Pod>(Query::new(Kind::Pod, context.namespace()))
        .await?;
    let running = pods_of(&pod_controllers(client, owner).await?, all)
        .into_iter()
        .filter(|pod| kinds::pod::status(pod).phase == "Running");
    let best = running.max_by_key(|pod| (kinds::pod::is_ready(pod), pod.metadata().creation_timestamp));
    match best {
        Some(pod) => Ok(pod),
        None => bail!("{} has no pod that runs", reference(key.kind, &key.name)),
    }
}
