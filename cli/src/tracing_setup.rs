//! Owns what is logged to standard error: how much, and in which form.

use crate::command_line::{Args, Verb};
use bosun_commands::environment::Environment;
use bosun_commands::output::terminal::Terminal;
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::prelude::*;

/// How the targets of the raft library begin.
const RAFT_LIBRARY: &str = "openraft";
const NO_RAFT_LIBRARY: &str = "openraft=off";

/// Crates that users' directives name as modules of the server or the agent: that crate, the module, and the real target.
const PARTS: [(&str, &str, &str); 3] = [
    ("bosun_control_plane", "::raft", "bosun_raft"),
    ("bosun_node_agent", "::runtime", "bosun_runtime"),
    ("bosun_node_agent", "::linux", "bosun_runtime::linux"),
];

/// Users' directives name the code of all commands `bosun_cli`: the beginning of such a target, and of the real one.
const ALIASES: [(&str, &str); 3] = [
    ("bosun_cli", "bosun_commands"),
    ("bosun_cli", "bosun_daemons"),
    ("bosun_cli::daemons", "bosun_daemons::setup"),
];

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
    // These come first, so that a directive which names such a crate overrides them.
    let implied = directives.iter().flat_map(|directive| {
        let for_part = move |(whole, module, part)| for_part(directive, whole, module, part);
        let for_alias = |(alias, real)| Some(format!("{real}{}", directive.strip_prefix(alias)?));
        let aliases = ALIASES.into_iter().filter_map(for_alias);
        PARTS.into_iter().filter_map(for_part).chain(aliases)
    });
    let mut all: Vec<String> = implied.collect();
    all.extend(directives.into_iter().map(str::to_owned));
    all.join(",").parse()
}

/// The directive for the crate `part`, if this one names the crate `whole`, or the part as its `module`.
fn for_part(directive: &str, whole: &str, module: &str, part: &str) -> Option<String> {
    let rest = directive.strip_prefix(whole)?;
    let names_whole = rest.is_empty() || rest.starts_with('=');
    let rest = rest.strip_prefix(module).or(names_whole.then_some(rest))?;
    Some(format!("{part}{rest}"))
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

    #[test]
    fn directives_for_the_agent_cover_its_runtimes() {
        for (directives, expected) in [
            ("warn,bosun=debug", true),
            ("warn,bosun_node_agent=debug", true),
            ("warn,bosun_node_agent::runtime::docker=debug", true),
            ("warn,bosun_node_agent::session=debug", false),
            ("bosun_runtime=warn,bosun_node_agent=debug", false),
        ] {
            let filter = filter_of(directives).expect("it is well formed");
            let is_logged = filter.would_enable("bosun_runtime::docker", &Level::DEBUG);
            assert_eq!(is_logged, expected, "{directives}");
        }
    }

    #[test]
    fn directives_for_the_server_cover_raft() {
        for directives in [
            "bosun_control_plane=debug",
            "bosun_control_plane::raft::storage=debug",
        ] {
            let filter = filter_of(directives).expect("it is well formed");
            assert!(
                filter.would_enable("bosun_raft::storage::log", &Level::DEBUG),
                "{directives}"
            );
        }
    }

    #[test]
    fn directives_for_the_command_line_cover_all_commands() {
        const TARGETS: [&str; 3] = [
            "bosun_commands::verbs::login",
            "bosun_daemons::verbs::agent",
            "bosun_daemons::setup::traces",
        ];
        for (directives, expected) in [
            ("bosun=debug", [true, true, true]),
            ("bosun_cli=debug", [true, true, true]),
            ("debug,bosun_cli=warn", [false, false, false]),
            ("bosun_cli::verbs=debug", [true, true, false]),
            ("bosun_cli::daemons=debug,bosun_cli=warn", [false, false, true]),
            ("bosun_client=debug", [false, false, false]),
        ] {
            let filter = filter_of(directives).expect("it is well formed");
            let are_logged = TARGETS.map(|target| filter.would_enable(target, &Level::DEBUG));
            assert_eq!(are_logged, expected, "{directives}");
        }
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
