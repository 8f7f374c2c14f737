//! The program `bosun`: server, agent, embedded cluster and the client verbs.
//!
//! This crate only wires things together: it reads the command line and the environment, builds the real
//! [`bosun_host::Host`], and calls a command of `bosun-commands` or `bosun-daemons`. Only these three crates print.
//!
//! It is a library beside a `main.rs` of a few lines, because cargo compiles a library while those below it are still being
//! compiled. A program has to wait for them.

#[cfg(not(feature = "daemons"))]
mod client_only;
mod command_line;
mod daemons;
mod tracing_setup;

use crate::command_line::Verb;
use anyhow::{Context as _, Result};
use bosun_commands::command_context::CommandContext;
use bosun_commands::environment::Environment;
use bosun_commands::login_servers::learning_servers;
use bosun_commands::output::terminal::Terminal;
use bosun_commands::{failure, verbs};
use bosun_host::Host;
use std::process::ExitCode;

/// The first descriptor after standard input, output and error.
const FIRST_OTHER_DESCRIPTOR: i32 = 3;

/// Does what the command line of this process says. Returns its exit code.
pub fn main() -> ExitCode {
    // This process inherits what its caller has open, such as descriptor 9 of a script that uses flock(1). Supervisors and containers outlive
    // this process and would keep that lock. Close-on-exec is set here, before the first child, so that no child inherits anything.
    close_fds::set_fds_cloexec(FIRST_OTHER_DESCRIPTOR, &[]);
    #[cfg(feature = "daemons")]
    if let Some(code) = bosun_daemons::run_subprogram() {
        return code;
    }
    let args = command_line::read();
    let environment = Environment::read();
    let terminal = Terminal::detect(environment.colours);
    explain_panics();
    tracing_setup::install(&args, &environment, terminal);
    let context = CommandContext {
        host: Host::system(),
        terminal,
        environment,
        global: args.global,
        login: None,
    };
    let failure_code = args.verb.failure_code();
    match run(context, args.verb) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => failure::report(&error, terminal, failure_code, daemons::is_complete),
    }
}

fn run(mut context: CommandContext, verb: Verb) -> Result<()> {
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    #[cfg(feature = "daemons")]
    if let Verb::Supervisor(args) = &verb {
        daemons::supervisor::prepare(args)?;
        // There is one on every machine beside the agent, and its work is small.
        runtime.worker_threads(daemons::supervisor::THREADS);
    }
    let runtime = runtime
        .enable_all()
        .build()
        .context("cannot start the threads of this program")?;
    runtime.block_on(async {
        let cluster_use = verb.cluster_use();
        context.choose_cluster(cluster_use).await?;
        // The future has room for that of each verb.
        match learning_servers(&context, cluster_use, Box::pin(carry_out(&context, verb))).await {
            Ok(()) => Ok(()),
            Err(error) => Err(context.explain(error).await),
        }
    })
}

async fn carry_out(context: &CommandContext, verb: Verb) -> Result<()> {
    match verb {
        Verb::Run(args) => daemons::run::run(context, args).await,
        Verb::Up(args) => daemons::up::run(context, args).await,
        Verb::Chaos(args) => daemons::chaos::run(context, args).await,
        Verb::Apply(args) => verbs::apply::run(context, args).await,
        Verb::Create(args) => verbs::create::run(context, args).await,
        Verb::Diff(args) => verbs::diff::run(context, args).await,
        Verb::Edit(args) => verbs::edit::run(context, args).await,
        Verb::Patch(args) => verbs::patch::run(context, args).await,
        Verb::Label(args) => verbs::label::run_label(context, args).await,
        Verb::Annotate(args) => verbs::label::run_annotate(context, args).await,
        Verb::WhatIf(args) => verbs::what_if::run(context, args).await,
        Verb::Status(args) => verbs::status::run(context, args).await,
        Verb::Get(args) => verbs::get::run(context, args).await,
        Verb::Describe(args) => verbs::describe::run(context, args).await,
        Verb::Logs(args) => verbs::logs::run(context, args).await,
        Verb::Events(args) => verbs::events::run(context, args).await,
        Verb::History(args) => verbs::history::run(context, args).await,
        Verb::Queue(args) => verbs::queue::run(context, args).await,
        Verb::Top(args) => verbs::top::run(context, args).await,
        Verb::Exec(args) => verbs::exec::run(context, args).await,
        Verb::Cp(args) => verbs::cp::run(context, args).await,
        Verb::Volume(args) => verbs::volume::run(context, args).await,
        Verb::Image(args) => verbs::image::run(context, args).await,
        Verb::Deploy(args) => verbs::deploy::run(context, args).await,
        Verb::Import(args) => verbs::import::run(context, &args).await,
        Verb::Attach(args) => verbs::attach::run(context, args).await,
        Verb::PortForward(args) => verbs::port_forward::run(context, args).await,
        Verb::Delete(args) => verbs::delete::run(context, args).await,
        Verb::Scale(args) => verbs::scale::run(context, args).await,
        Verb::Rollout(args) => verbs::rollout::run(context, args).await,
        Verb::Trigger(args) => verbs::trigger::run(context, args).await,
        Verb::Stop(args) => verbs::stop::run(context, args).await,
        Verb::Resolve(args) => verbs::resolve::run(context, args).await,
        Verb::Retry(args) => verbs::retry::run(context, args).await,
        Verb::Pause(args) => verbs::pause::run(context, args).await,
        Verb::Suspend(args) => verbs::suspend::run_suspend(context, args).await,
        Verb::Resume(args) => verbs::suspend::run_resume(context, args).await,
        Verb::DeclareOff(args) => verbs::declare_off::run(context, args).await,
        Verb::Network(args) => daemons::network::run(context, args).await,
        Verb::Cordon(args) => verbs::cordon::run_cordon(context, args).await,
        Verb::Uncordon(args) => verbs::cordon::run_uncordon(context, args).await,
        Verb::Drain(args) => verbs::drain::run(context, args).await,
        Verb::Wait(args) => verbs::wait::run(context, args).await,
        Verb::Cluster(args) => daemons::cluster::run(context, args).await,
        Verb::Server(args) => daemons::server::run(context, args).await,
        Verb::Servers(args) => verbs::servers::run(context, args).await,
        Verb::Agent(args) => daemons::agent::run(context, args).await,
        Verb::Supervisor(args) => daemons::supervisor::run(context, args).await,
        Verb::Gateway(args) => verbs::gateway::run(&context.host, args).await,
        Verb::Config(args) => verbs::config::run(context, args).await,
        Verb::Explain(args) => verbs::explain::run(context, &args).await,
        Verb::Completion(args) => command_line::completion::run(&args, command_line::command()),
        Verb::Manual => command_line::manual::run(command_line::command()),
        Verb::Invite(args) => verbs::invite::run(context, args).await,
        Verb::Login(args) => verbs::login::run(context, args).await,
        Verb::Logout(args) => verbs::logout::run(context, args).await,
        Verb::Keys(args) => verbs::keys::run(context, &args).await,
        Verb::Backup(args) => daemons::backup::run(context, args).await,
        Verb::Kubeconfig(args) => verbs::kubeconfig::run(context, &args).await,
        Verb::Ui(args) => verbs::ui::run(context, args).await,
        Verb::Version(args) => verbs::version::run(context, args).await,
    }
}

/// A panic is a defect in bosun. Asks the user to report it, below the usual message of the panic.
fn explain_panics() {
    let default = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        default(panic);
        Terminal::default().error("this is a defect in bosun; please report it with the lines above");
    }));
}
