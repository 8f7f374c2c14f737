//! Posts the messages of Notifications, the pings of CronJobs and reviews for webhooks, and decides which addresses they may go to.
//!
//! Users of the cluster choose these addresses, and a server connects to them. Programs on its own machine may trust programs that connect from
//! there, and at link-local addresses clouds hand out credentials of the machine. So the server refuses both, unless its operator allows them.

use crate::setup::http_client::{self, cause};
use bosun_commands::environment::Environment;
use bosun_control_plane::{WebhookCall, WebhookClient, WebhookError};
use bosun_controllers::notifications::WebhookRequest;
use clap::Args as ClapArgs;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE};
use reqwest::{Client, StatusCode, Url};
use std::collections::BTreeMap;
use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OnceCell};
use url::Host;

/// Addresses at which clouds (Amazon, Azure, Alibaba) hand out credentials, and which are not link-local.
const METADATA_V6: Ipv6Addr = Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254);
const METADATA_V4: [Ipv4Addr; 2] = [Ipv4Addr::new(168, 63, 129, 16), Ipv4Addr::new(100, 100, 100, 200)];

const REFUSAL: &str = "servers do not connect to their own machine or to link-local addresses for users; the operator can allow it with \
                       --allow-local-webhooks";

/// How much of an answer is read: enough for those of Healthchecks.
const ANSWER_BYTES_MAX: usize = 64;
/// The most clients that are kept for reviews. Each new `caBundle` needs another.
const REVIEW_CLIENTS_MAX: usize = 64;

/// `--allow-local-webhooks`.
#[derive(Clone, Copy, Debug, ClapArgs)]
pub(crate) struct WebhooksOption {
    /// Let webhooks, Notifications and pings also go to this machine itself and to link-local addresses. Everybody who may write them can
    /// choose the address
    #[arg(long)]
    allow_local_webhooks: bool,
}

impl WebhooksOption {
    /// The option as arguments for a server that runs as another process.
    pub(crate) fn words(self) -> Vec<String> {
        Vec::from_iter(
            self.allow_local_webhooks
                .then(|| "--allow-local-webhooks".to_owned()),
        )
    }

    /// The client for a server's configuration.
    pub(crate) fn client(self, environment: &Environment) -> Arc<dyn WebhookClient> {
        let targets = if self.allow_local_webhooks {
            Targets::All
        } else {
            Targets::Remote
        };
        Arc::new(Webhooks {
            resolver: Resolver::new(targets, &environment.proxies),
            client: OnceCell::new(),
            review_clients: Mutex::default(),
        })
    }
}

/// Which addresses requests may go to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Targets {
    Remote,
    All,
}

impl Targets {
    fn allows(self, ip: IpAddr) -> bool {
        self == Self::All || !is_local(ip)
    }
}

fn is_local(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            ip.is_loopback() || ip.is_link_local() || ip.is_unspecified() || METADATA_V4.contains(&ip)
        }
        IpAddr::V6(ip) => {
            ip.is_loopback() || ip.is_unicast_link_local() || ip.is_unspecified() || ip == METADATA_V6
        }
    }
}

#[derive(Debug)]
struct Webhooks {
    resolver: Resolver,
    /// Made for the first request, because the certificates that it reads take memory.
    client: OnceCell<Client>,
    /// By `caBundle`.
    review_clients: Mutex<BTreeMap<Vec<u8>, Client>>,
}

impl WebhookClient for Webhooks {
    fn post<'a>(&'a self, request: &'a WebhookRequest) -> BoxFuture<'a, Result<(), WebhookError>> {
        self.send(request).boxed()
    }

    fn call<'a>(&'a self, call: &'a WebhookCall) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        self.review(call).boxed()
    }
}

impl Webhooks {
    async fn review(&self, call: &WebhookCall) -> Result<Vec<u8>, String> {
        let failed = |error: reqwest::Error| bosun_client::innermost_cause(&error.without_url());
        let url = self.allowed_url(&call.url).await?;
        let client = self.review_client(&call.ca_bundle).await.map_err(failed)?;
        let post = client.post(url).header(CONTENT_TYPE, "application/json");
        let mut answer = post.body(call.body.clone()).send().await.map_err(failed)?;
        if !answer.status().is_success() {
            return Err(format!("the webhook has answered {}", answer.status()));
        }
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > call.answer_bytes_max {
                return Err(format!(
                    "the answer has more than {} bytes",
                    call.answer_bytes_max
                ));
            }
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    async fn review_client(&self, ca_bundle: &[u8]) -> reqwest::Result<Client> {
        let mut clients = self.review_clients.lock().await;
        if let Some(client) = clients.get(ca_bundle) {
            return Ok(client.clone());
        }
        if clients.len() == REVIEW_CLIENTS_MAX {
            clients.clear();
        }
        let builder = if ca_bundle.is_empty() {
            http_client::builder(Vec::new())
        } else {
            http_client::builder_trusting(bosun_identity::certificates_in(ca_bundle))
        };
        let client = builder.dns_resolver(self.resolver.clone()).build()?;
        clients.insert(ca_bundle.to_vec(), client.clone());
        Ok(client)
    }

    async fn send(&self, request: &WebhookRequest) -> Result<(), WebhookError> {
        let unavailable = |error| WebhookError::Unavailable(cause(error));
        let url = self
            .allowed_url(&request.url)
            .await
            .map_err(WebhookError::Unavailable)?;
        let build = || async {
            http_client::builder(Vec::new())
                .dns_resolver(self.resolver.clone())
                .build()
        };
        let client = self.client.get_or_try_init(build).await.map_err(unavailable)?;
        let mut post = client
            .post(url)
            .header(CONTENT_TYPE, request.content_type)
            // The client leaves it out for an empty body, and then lighttpd answers 411.
            .header(CONTENT_LENGTH, request.body.len())
            .body(request.body.clone());
        if let Some(authorization) = &request.authorization {
            post = post.header(AUTHORIZATION, authorization);
        }
        let answer = post.send().await.map_err(unavailable)?;
        if !answer.status().is_success() {
            return Err(failure(
                answer.status(),
                http_client::retry_after(answer.headers()),
            ));
        }
        failure_in_body(&http_client::short_body(answer, ANSWER_BYTES_MAX).await).map_or(Ok(()), Err)
    }

    /// Refuses the local addresses that the resolver would let pass: it never sees numbers, and it allows the name of a proxy.
    async fn allowed_url(&self, text: &str) -> Result<Url, String> {
        let url = Url::parse(text).map_err(|error| format!("the address is not valid: {error}"))?;
        let ips = match url.host() {
            Some(Host::Ipv4(ip)) => vec![IpAddr::V4(ip)],
            Some(Host::Ipv6(ip)) => vec![IpAddr::V6(ip)],
            Some(Host::Domain(name)) if self.resolver.is_proxy(name) => {
                let found = tokio::net::lookup_host((name, 0)).await;
                let found = found.map_err(|error| error.to_string())?;
                found.map(|address| address.ip()).collect()
            }
            Some(Host::Domain(_)) | None => Vec::new(),
        };
        if ips.into_iter().all(|ip| self.resolver.targets.allows(ip)) {
            Ok(url)
        } else {
            Err(REFUSAL.to_owned())
        }
    }
}

/// What an answer with this status means, which is no success.
fn failure(status: StatusCode, retry_after: Option<Duration>) -> WebhookError {
    let why = format!("the receiver has answered {status}");
    match (status.as_u16(), retry_after) {
        (408 | 429 | 500.., Some(pause)) => WebhookError::Throttled(why, pause),
        (408 | 429 | 502..=504, None) => WebhookError::Unavailable(why),
        (500.., None) => WebhookError::Failed(why),
        (410, _) => WebhookError::Gone(why),
        _ => WebhookError::Refused(why),
    }
}

/// Healthchecks answers with status 200 also when it ignores a ping. Source: its pinging API.
fn failure_in_body(body: &[u8]) -> Option<WebhookError> {
    match body.trim_ascii() {
        b"OK (not found)" => Some(WebhookError::Refused(
            "it knows no check with this address".to_owned(),
        )),
        b"OK (rate limited)" => Some(WebhookError::Unavailable("it gets too many pings".to_owned())),
        _ => None,
    }
}

/// Looks up names. The client connects only to the addresses that it returns, so a name cannot change its meaning in between.
#[derive(Clone, Debug)]
struct Resolver {
    targets: Targets,
    /// The host names of the proxies. The operator has chosen them, so they may be on this machine.
    proxies: Vec<String>,
}

impl Resolver {
    /// `proxies` are addresses as the environment has them, with or without a scheme.
    fn new(targets: Targets, proxies: &[String]) -> Self {
        let host = |proxy: &String| {
            let rest = proxy.split_once("://").map_or(proxy.as_str(), |(_, rest)| rest);
            Some(Url::parse(&format!("http://{rest}")).ok()?.domain()?.to_owned())
        };
        Self {
            targets,
            proxies: proxies.iter().filter_map(host).collect(),
        }
    }

    fn is_proxy(&self, name: &str) -> bool {
        self.proxies.iter().any(|proxy| proxy.eq_ignore_ascii_case(name))
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let targets = if self.is_proxy(name.as_str()) {
            Targets::All
        } else {
            self.targets
        };
        Box::pin(look_up(name, targets))
    }
}

async fn look_up(name: Name, targets: Targets) -> Result<Addrs, Box<dyn Error + Send + Sync>> {
    // The client replaces port 0 by that of the request.
    let found = tokio::net::lookup_host((name.as_str(), 0)).await?;
    let allowed = found.filter(|address| targets.allows(address.ip()));
    let allowed: Vec<SocketAddr> = allowed.collect();
    if allowed.is_empty() {
        return Err(REFUSAL.into());
    }
    Ok(Box::new(allowed.into_iter()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_says_whether_another_attempt_can_help() {
        let pause = Some(Duration::from_secs(7));
        for (status, retry_after, expected) in [
            (301, None, "Refused"),
            (400, None, "Refused"),
            (404, pause, "Refused"),
            (410, None, "Gone"),
            (429, None, "Unavailable"),
            (429, pause, "Throttled"),
            (500, None, "Failed"),
            (503, None, "Unavailable"),
            (503, pause, "Throttled"),
        ] {
            let error = failure(StatusCode::from_u16(status).unwrap(), retry_after);
            assert!(format!("{error:?}").starts_with(expected), "{error:?}");
        }
        assert_eq!(failure_in_body(b"OK"), None);
        assert!(matches!(
            failure_in_body(b"OK (not found)\n"),
            Some(WebhookError::Refused(_))
        ));
        assert!(matches!(
            failure_in_body(b"OK (rate limited)"),
            Some(WebhookError::Unavailable(_))
        ));
    }

    #[test]
    fn only_addresses_of_other_machines_are_allowed() {
        let is_refused = |text: &str| is_local(text.parse().unwrap());
        for refused in [
            "127.0.0.1",
            "127.9.9.9",
            "0.0.0.0",
            "169.254.169.254",
            "100.100.100.200",
            "::1",
            "::",
            "::ffff:127.0.0.1",
            "fe80::1",
            "fd00:ec2::254",
        ] {
            assert!(is_refused(refused), "{refused}");
        }
        for allowed in ["10.0.0.1", "192.168.1.1", "203.0.113.7", "fd00::1", "2001:db8::1"] {
            assert!(!is_refused(allowed), "{allowed}");
        }
        assert!(Targets::All.allows("127.0.0.1".parse().unwrap()));
    }
}
