//! Owns `bosun attach`: the output of what a container runs, from now on, and its input.

use super::exec::{running_pod, start_of};
use crate::command_context::CommandContext;
use crate::pod_stream::Streams;
use anyhow::Result;
use bosun_core::kinds;
use bosun_proto::api::DialogueStart;
use bosun_proto::core_v1::Pod;
use clap::Args as ClapArgs;

/// The arguments of `attach`.
#[derive(Debug, ClapArgs)]
#[command(after_help = "Examples:\n  bosun attach hello-x7k2p\n  bosun attach -it shell")]
pub struct Args {
    /// A pod, or KIND/NAME of what owns pods: job/x, deploy/x
    #[arg(value_name = "POD")]
    what: String,
    /// The container
    #[arg(short, long, value_name = "NAME")]
    container: Option<String>,
    #[command(flatten)]
    streams: Streams,
}

/// Forwards data until the container ends, and exits with its exit code.
pub async fn run(context: &CommandContext, args: Args) -> Result<()> {
    let client = context.client()?;
    let pod = running_pod(context, &client, &args.what).await?;
    let mut streams = args.streams.that_exist(context);
    if streams.tty && !has_terminal(&pod, args.container.as_deref()) {
        context
            .terminal
            .note("going on without -t: the container has no terminal (tty: true in its spec)");
        streams.tty = false;
    }
    let start = DialogueStart {
        container: args.container.unwrap_or_default(),
        stdin: streams.stdin,
        tty: streams.tty,
        ..start_of(&pod)
    };
    let stream = client.attach(start).await?;
    streams.forward(context, stream).await
}

/// Whether the container that is meant has a terminal. Which that is when none is named, the server decides; mostly there is one.
fn has_terminal(pod: &Pod, container: Option<&str>) -> bool {
    let spec = kinds::pod::spec(pod);
    let mut all = spec.containers.iter().chain(&spec.init_containers);
    let mut ephemeral = spec.ephemeral_containers.iter();
    all.any(|found| found.tty && container.is_none_or(|name| name == found.name))
        || ephemeral.any(|found| container == Some(found.name()) && found.to_container().tty)
}
