//! Reports failures: a sentence with the cause, and then what to do. Exit codes: 1 for a failure, 2 for an invalid
//! command line.

use crate::output::terminal::Terminal;
use bosun_client::endpoint::is_loopback;
use bosun_client::{ApiError, ApiRefusal};
use std::fmt::Write as _;
use std::io;
use std::process::ExitCode;

/// The command line cannot be carried out as written.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UsageError(String);

impl UsageError {
    /// An error whose message says how to write the command line.
    pub fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }
}

/// The failure was already reported. Only the exit code remains to be set.
#[derive(Debug, thiserror::Error)]
#[error("failed")]
pub struct AlreadyReported;

/// A remote command ended with this exit code, and this program ends with the same.
#[derive(Debug, thiserror::Error)]
#[error("exit code {0}")]
pub struct ExitWith(pub u8);

/// What the user can do about the error to which it was added as context. Printed on a line of its own, after the error.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Advice(pub(crate) String);

/// Whether an error's own message says everything, so that its causes would only repeat the message.
pub type IsComplete = fn(&(dyn std::error::Error + 'static)) -> bool;

/// Prints a failure to standard error and picks the exit code: `failure_code`, unless the error has its own.
pub fn report(
    error: &anyhow::Error,
    terminal: Terminal,
    failure_code: u8,
    is_complete: IsComplete,
) -> ExitCode {
    if let Some(ExitWith(code)) = error.downcast_ref() {
        return ExitCode::from(*code);
    }
    let reader_left = error
        .downcast_ref::<io::Error>()
        .is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe);
    if error.is::<AlreadyReported>() || reader_left {
        return ExitCode::from(failure_code);
    }
    terminal.error(&render_until(error, is_complete));
    if error.is::<UsageError>() {
        ExitCode::from(2)
    } else {
        ExitCode::from(failure_code)
    }
}

/// A failure as text: may be several lines, without a final line break.
pub(crate) fn render(error: &anyhow::Error) -> String {
    render_until(error, |_| false)
}

/// A failure as text, without the causes below the first error that is complete.
pub fn render_until(error: &anyhow::Error, is_complete: IsComplete) -> String {
    let advice = error.downcast_ref::<Advice>();
    let causes = error.chain().skip(usize::from(advice.is_some()));
    let mut text = if let Some(api_error) = error.downcast_ref::<ApiError>() {
        let outer = causes
            .take_while(|cause| !cause.is::<ApiError>())
            .map(ToString::to_string);
        let parts: Vec<String> = outer.chain([render_api(api_error)]).collect();
        parts.join(": ")
    } else {
        let mut complete = false;
        let told = causes.take_while(|cause| !std::mem::replace(&mut complete, is_complete(*cause)));
        told.fold(String::new(), |text, cause| joined(text, &cause.to_string()))
    };
    if let Some(advice) = advice {
        write!(text, "\n{advice}").expect("a String takes everything");
    }
    text
}

/// Adds a cause, unless the sentence before contains it already.
fn joined(text: String, cause: &str) -> String {
    if text.is_empty() {
        cause.to_owned()
    } else if text.contains(cause) {
        text
    } else {
        format!("{text}: {cause}")
    }
}

/// The text of an error from a server, or from its absence.
pub(crate) fn render_api(error: &ApiError) -> String {
    match error {
        ApiError::Refused(refusal) => render_refusal(refusal),
        ApiError::Unreachable { addresses, .. } => format!("{error}\n{}", way_out(addresses)),
        ApiError::TooOld { .. } | ApiError::Timeout { .. } | ApiError::Unexpected { .. } => error.to_string(),
    }
}

/// What to do if no server answers at these addresses.
fn way_out(addresses: &[String]) -> &'static str {
    if addresses.iter().all(|address| is_loopback(address)) {
        "Is it running? On a machine of a cluster, `journalctl -u bosun-server` says why not, and a `bosun cluster` command that was \
         interrupted has to be repeated. Elsewhere, `bosun up` starts a cluster on this machine, and `bosun login` accepts an invitation to another; --server HOST:PORT \
         (or BOSUN_SERVER) or --context NAME chooses one."
    } else {
        "Is it running, and can this machine reach it? --server HOST:PORT (or BOSUN_SERVER) or --context NAME chooses another."
    }
}

fn render_refusal(refusal: &ApiRefusal) -> String {
    let mut text = String::new();
    let told_by_causes = refusal
        .causes
        .iter()
        .all(|cause| refusal.message.contains(&cause.message));
    if refusal.causes.len() > 1 && told_by_causes && refusal.reason == "Invalid" {
        // The message repeats all causes in one line; one per line reads better.
        write!(text, "{} {:?} is not valid:", refusal.kind, refusal.name).expect("a String takes everything");
    } else {
        text.push_str(refusal.message.trim());
        if told_by_causes {
            return with_reason(text, &refusal.reason);
        }
    }
    for cause in &refusal.causes {
        let separator = if cause.field.is_empty() { "" } else { ": " };
        write!(text, "\n  {}{separator}{}", cause.field, cause.message).expect("a String takes everything");
    }
    text
}

/// The reason word helps when searching for a message; it is left out where the message holds it.
fn with_reason(message: String, reason: &str) -> String {
    let spaced = |text: &str| text.to_lowercase().replace(' ', "");
    if reason.is_empty() || spaced(&message).contains(&spaced(reason)) {
        message
    } else {
        format!("{message} ({reason})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bosun_client::Cause;

    fn refused(reason: &str, message: &str, causes: &[(&str, &str)]) -> anyhow::Error {
        let causes = causes.iter().map(|(field, message)| Cause {
            reason: String::new(),
            message: (*message).to_owned(),
            field: (*field).to_owned(),
        });
        let refusal = ApiRefusal {
            reason: reason.into(),
            message: message.into(),
            kind: "Job".into(),
            name: "x".into(),
            causes: causes.collect(),
            ..ApiRefusal::default()
        };
        ApiError::Refused(Box::new(refusal)).into()
    }

    #[test]
    fn refusals() {
        assert_eq!(
            render(&refused("NotFound", "jobs.batch \"x\" not found", &[])),
            "jobs.batch \"x\" not found"
        );
        assert_eq!(
            render(&refused("Forbidden", "it ends", &[])),
            "it ends (Forbidden)"
        );
        let one = refused(
            "Invalid",
            "Job \"x\" is invalid: spec.a: must be 1",
            &[("spec.a", "must be 1")],
        );
        assert_eq!(render(&one), "Job \"x\" is invalid: spec.a: must be 1");
        let two = refused(
            "Invalid",
            "[a: must be 1, b: must be 2]",
            &[("a", "must be 1"), ("b", "must be 2")],
        );
        assert_eq!(
            render(&two),
            "Job \"x\" is not valid:\n  a: must be 1\n  b: must be 2"
        );
        let untold = refused("Invalid", "refused", &[("spec.b", "must be 2")]);
        assert_eq!(render(&untold), "refused\n  spec.b: must be 2");
    }

    #[test]
    fn context_comes_first_and_nothing_is_said_twice() {
        let error = refused("NotFound", "not found", &[]).context("job.yaml, document 2");
        assert_eq!(render(&error), "job.yaml, document 2: not found");
        let advised = refused("Forbidden", "no", &[]).context(Advice("Ask.".to_owned()));
        assert_eq!(render(&advised), "no (Forbidden)\nAsk.");
        let advised = anyhow::anyhow!("no address").context(Advice("Give one.".to_owned()));
        assert_eq!(render(&advised), "no address\nGive one.");
        let error = anyhow::anyhow!("disk full").context("cannot write: disk full");
        assert_eq!(render(&error), "cannot write: disk full");
    }

    #[test]
    fn an_absent_server_comes_with_the_way_out() {
        for (address, is_local) in [("127.0.0.1:7600", true), ("10.0.0.1:7600", false)] {
            let error = ApiError::Unreachable {
                addresses: vec![address.into()],
                detail: "connection refused".into(),
                sent: false,
            };
            let text = render(&error.into());
            assert!(text.contains(address) && text.contains("--context"), "{text}");
            assert_eq!(text.contains("bosun up"), is_local, "{text}");
        }
    }
}
