//! Version and health of a server.

use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bosun_proto::KUBERNETES_RELEASE;
use bosun_raft::ReadError;
use http::{StatusCode, Uri};
use serde_json::json;
use tokio::time::timeout;

use super::query::Query;
use super::responses::{json_response, response_of_type};
use crate::replica::Replica;

/// How long the read for `/readyz` may take.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// `/version`, in Kubernetes' format.
pub(super) fn version() -> Response {
    let (major, minor) = KUBERNETES_RELEASE;
    let own = env!("CARGO_PKG_VERSION");
    let platform = format!("{}/{}", std::env::consts::OS, architecture());
    json_response(
        StatusCode::OK,
        &json!({
            "major": major, "minor": minor, "gitVersion": format!("v{major}.{minor}.0+bosun.{own}"),
            "gitCommit": "", "gitTreeState": "clean", "buildDate": "1970-01-01T00:00:00Z",
            "goVersion": "none", "compiler": "rustc", "platform": platform,
        }),
    )
}

/// The name that Go uses.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// [`health`] of a server with this replica. It is ready if the cluster has a leader, and a linearizable read succeeds here.
pub(crate) async fn health_of(uri: &Uri, replica: &Replica) -> Option<Response> {
    if !asks_for_readiness(uri)? {
        return health(uri, None);
    }
    if let Some(problem) = replica.leader_problem() {
        return health(uri, Some(("leader", &problem)));
    }
    // Anybody may ask, so the answer names no address.
    let problem = match timeout(READ_TIMEOUT, replica.current()).await {
        Ok(Ok(_)) => return health(uri, None),
        Ok(Err(ReadError::Behind { .. })) | Err(_) => "this server is behind the leader",
        Ok(Err(ReadError::Stopped { .. })) => "this server has stopped",
        Ok(Err(
            ReadError::NoLeader
            | ReadError::ForwardToLeader(_)
            | ReadError::Outage { .. }
            | ReadError::Unanswered { .. },
        )) => "the leader does not confirm that this server is up to date",
    };
    health(uri, Some(("reads", problem)))
}

/// `/livez`, `/readyz` and `/healthz`; `None` for another path. A server is alive while it responds. It is ready unless there is a `problem`:
/// the name of the check that has failed, and why.
pub(crate) fn health(uri: &Uri, problem: Option<(&str, &str)>) -> Option<Response> {
    let name = uri.path().trim_matches('/');
    let asks_for_more = asks_for_readiness(uri)?;
    let problem = problem.filter(|_| asks_for_more);
    let code = if problem.is_none() {
        StatusCode::OK
    } else {
        StatusCode::INTERNAL_SERVER_ERROR
    };
    let text = if problem.is_none() && !Query::parse(uri.query()).flag("verbose") {
        "ok".to_owned()
    } else {
        let leader = match problem {
            Some((check, problem)) => format!("[-]{check} failed: {problem}\n"),
            None if asks_for_more => "[+]leader ok\n".to_owned(),
            None => String::new(),
        };
        let end = if problem.is_none() { "passed" } else { "failed" };
        format!("[+]ping ok\n{leader}{name} check {end}\n")
    };
    Some(response_of_type(
        code,
        "text/plain; charset=utf-8",
        Body::from(text),
    ))
}

/// `None` if the path is no health check. Programs ask Kubernetes for `etcd` to learn whether its storage works.
fn asks_for_readiness(uri: &Uri) -> Option<bool> {
    let path = uri.path().trim_matches('/');
    match path.split_once('/').unwrap_or((path, "")) {
        ("livez", "") | ("livez" | "readyz" | "healthz", "ping") => Some(false),
        ("readyz" | "healthz", "" | "leader" | "etcd") => Some(true),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn health_says_what_is_wrong() {
        let few = Some(("leader", "1 of 3 servers answers, and 2 are needed"));
        for (path, problem, code, text) in [
            ("/readyz", None, 200, "ok"),
            ("/livez", few, 200, "ok"),
            ("/livez/ping", few, 200, "ok"),
            ("/readyz/ping", few, 200, "ok"),
            ("/healthz/etcd", None, 200, "ok"),
            (
                "/readyz?verbose",
                None,
                200,
                "[+]ping ok\n[+]leader ok\nreadyz check passed\n",
            ),
            (
                "/readyz",
                few,
                500,
                "[+]ping ok\n[-]leader failed: 1 of 3 servers answers, and 2 are needed\nreadyz check failed\n",
            ),
        ] {
            let response = health(&path.parse().unwrap(), problem).unwrap();
            assert_eq!(response.status().as_u16(), code, "{path}");
            let body = response.into_body().collect().await.unwrap().to_bytes();
            assert_eq!(body, text, "{path}");
        }
        assert!(health(&Uri::from_static("/version"), few).is_none());
    }
}
