//! Owns the option `--runtime`: what runs the containers of a node.

use anyhow::{Context as _, Result};
use bosun_host::Host;
use bosun_proto::pod_runtime::KEPT_MIXED_RUNTIME;
use bosun_runtime::images::Settings;
use bosun_runtime::linux::oom_score;
use bosun_runtime::supervisor::{Lifetime, SupervisedRuntime, own_program};
use bosun_runtime::{RuntimeChoice, RuntimeKind, choose_runtime, recorded_runtime, remember_runtime};
use std::path::Path;

/// The value of `--runtime`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RuntimeOption {
    /// The runtime that the data directory used before, else an engine that answers, else `builtin`.
    Auto,
    /// This runtime.
    Kind(RuntimeKind),
}

/// Reads `auto`, or the name of a runtime.
pub(crate) fn parse(text: &str) -> Result<RuntimeOption, String> {
    match text {
        "auto" => Ok(RuntimeOption::Auto),
        _ => text
            .parse()
            .map(RuntimeOption::Kind)
            .map_err(|problem: String| format!("{problem}; or auto")),
    }
}

/// The runtime of `bosun up` without `--runtime`: the one that the agent's data directory used before, unless that is an engine.
pub(crate) fn without_engine(host: &Host, directory: &Path) -> RuntimeKind {
    match recorded_runtime(host, directory) {
        Some(kind @ (RuntimeKind::Process | RuntimeKind::Mixed | RuntimeKind::Builtin)) => kind,
        Some(RuntimeKind::Containerd(_) | RuntimeKind::Docker(_)) | None => RuntimeKind::Builtin,
    }
}

/// What a node declares if nobody has named its runtime, and it has got this one.
pub(crate) fn feature_of_default(kind: &RuntimeKind) -> Option<String> {
    (*kind == RuntimeKind::Mixed).then(|| KEPT_MIXED_RUNTIME.to_owned())
}

/// The runtime for a data directory. Says which it is, and notes it there.
pub(crate) async fn resolve(host: &Host, directory: &Path, option: RuntimeOption) -> Result<RuntimeKind> {
    let RuntimeChoice { kind, reason } = match option {
        RuntimeOption::Auto => choose_runtime(host, directory).await,
        RuntimeOption::Kind(kind) => RuntimeChoice {
            kind,
            reason: "as asked for".to_owned(),
        },
    };
    tracing::info!(runtime = %kind, reason, "what runs containers on this node");
    remember_runtime(host, directory, &kind)
        .with_context(|| format!("cannot write to the data directory {}", directory.display()))?;
    Ok(kind)
}

/// The runtime of an agent, whose supervisor is this program. Protects both from the OOM killer.
pub(crate) fn supervised(
    host: &Host,
    directory: &Path,
    kind: &RuntimeKind,
    lifetime: Lifetime,
    images: Settings,
) -> SupervisedRuntime {
    oom_score::protect_this_process(&*host.disk);
    let supervisor = own_program(host.clone(), directory, kind);
    SupervisedRuntime::new(host.clone(), directory, kind, supervisor, lifetime).with_images(images)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_for_runtimes() {
        assert_eq!(parse("auto"), Ok(RuntimeOption::Auto));
        assert_eq!(parse("process"), Ok(RuntimeOption::Kind(RuntimeKind::Process)));
        assert!(parse("podman").unwrap_err().contains("auto"));
    }
}
