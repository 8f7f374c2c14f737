//! Owns what is logged to standard error: how much, and in which form.

use crate::command_line::{Args, Verb};
use bosun_commands::environment::Environment;
use bosun_commands::output::terminal::Terminal;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::prelude::*;

/// How the targets of the raft library begin.
const RAFT_LIBRARY: &str = "openraft";
const NO_RAFT_LIBRARY: &str = "openraft=off";

/// Installs the log for this process. BOSUN_LOG decides, then RUST_LOG, then -v, then the verb.
pub(crate) fn install(args: &Args, environment: &Environment, terminal: Terminal) {
    let by_default = level(args);
    let filter = environment.log.as_deref().map_or_else(
        || filter_of(by_default),
        |directives| {
            filter_of(directives).or_else(|error| {
                terminal.warning(&format!(
                    "BOSUN_LOG (or RUST_LOG) is not understood ({error}); logging {by_default}"
                ));
                filter_of(by_default)
            })
        },
    );
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(std::io::stderr)
        .with_ansi(terminal.err && terminal.colours)
        .with_target(true);
    tracing_subscriber::registry()
        .with(filter.expect("the levels below are well formed"))
        .with(lines)
        .init();
}

/// What is logged, from texts such as `info,bosun=debug`.
///
/// The raft library is only logged if the text names it. It warns twenty times a second of a server that does not answer, and of what is
/// ordinary at the start of a server. It calls its own end an error. What matters of that, the server says once, with the way out.
fn filter_of(directives: &str) -> Result<Targets, ParseError> {
    let mut directives: Vec<&str> = directives
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty())
        .collect();
    if !directives.iter().any(|part| part.starts_with(RAFT_LIBRARY)) {
        directives.push(NO_RAFT_LIBRARY);
    }
    directives.join(",").parse()
}

/// Servers, agents and supervisors tell what they do; tools only what is wrong.
fn level(args: &Args) -> &'static str {
    let serves = matches!(args.verb, Verb::Server(_) | Verb::Agent(_) | Verb::Supervisor(_));
    match (serves, args.global.verbose) {
        // That module warns if containers get no namespaces. A temporary cluster runs only the user's own pods, and a pod that needs
        // namespaces says so itself.
        (false, 0) if matches!(args.verb, Verb::Run(_)) => "warn,bosun_runtime::supervisor::process=error",
        (false, 0) => "warn",
        (true, 0) | (false, 1) => "info",
        (true, 1) | (false, 2) => {
            "info,bosun=debug,bosun_client=debug,bosun_control_plane=debug,bosun_node_agent=debug"
        }
        _ => "debug,openraft=debug",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing::Level;

    #[test]
    fn directives_are_read_as_people_write_them() {
        let filter = filter_of("warn, bosun=debug,,openraft=off,").expect("it is well formed");
        assert!(filter.would_enable("bosun::args", &Level::DEBUG));
        assert!(filter.would_enable("tonic", &Level::WARN));
        assert!(!filter.would_enable("tonic", &Level::INFO));
        assert!(!filter.would_enable("openraft::core", &Level::ERROR));
    }

    /// Otherwise one dead server would fill the disk of the leader.
    #[test]
    fn the_raft_library_is_silent_unless_it_is_named() {
        for (directives, expected) in [
            ("info", false),
            ("bosun=debug", false),
            ("debug", false),
            ("warn,openraft=warn", true),
            ("openraft::core=warn", true),
        ] {
            let filter = filter_of(directives).expect("it is well formed");
            let is_enabled = filter.would_enable("openraft::core::heartbeat::worker", &Level::WARN);
            assert_eq!(is_enabled, expected, "{directives}");
        }
    }
}
