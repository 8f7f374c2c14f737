//! Decides by the origin of a request whether to answer it. Pure.
//!
//! A browser runs as its user, and sends requests on behalf of any web page that the user visits. A page cannot change
//! these headers of its browser (source: the Fetch standard): `Sec-Fetch-Site`, sent to addresses that count as secure,
//! such as 127.0.0.1; `Origin`, sent with everything except plain GET requests; and `Host`. If the owner of a page points
//! the page's own name at this server (DNS rebinding), the browser takes both for one site, and only `Host` reveals it.
//! So `Host` must be a known name, except from clients that cannot be browsers.

use std::borrow::Cow;
use std::net::IpAddr;

use bosun_core::access::TokenError;
use bosun_host::{Encryption, KeyDigest, POD_SOURCE, Peer, PeerIdentity};
use bosun_proto::minimum_version::{RELEASE_MIN, is_supported_release};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Version, header};

use super::bearer_token::bearer_token;
use super::identification::is_of_proxy;
use crate::api::protocol::Protocol;
use crate::ui::is_page;

/// In this header, browsers say whether a page of the same site has sent the request.
pub(super) const SEC_FETCH_SITE: &str = "sec-fetch-site";

/// In this header, they say what for. Its value for a page that somebody opens is [`NAVIGATE`].
const SEC_FETCH_MODE: &str = "sec-fetch-mode";
const NAVIGATE: &str = "navigate";

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum BlockReason {
    /// An agent connected on behalf of a pod, without a token.
    #[error(
        "refused a connection from {POD_SOURCE}: agents connect from there for pods and their clients (port-forward, probes, hooks), which \
         may use this server only by https and with the token of a ServiceAccount; a pod gets both if its spec has a serviceAccountName"
    )]
    FromPod,
    /// The browser says that a page of another site sent it.
    #[error(
        "refused a request that a web page of another site sent (Sec-Fetch-Site: {0}); open the server's own address, or use a client that \
         is not a browser"
    )]
    OtherSite(String),
    /// The host name could be that of any web page.
    #[error(
        "refused a request for host \"{0}\": this server does not know that name as its own, and a web page could have sent the request; use \
         an IP address, or start the server with --allow-host {0}"
    )]
    UnknownHost(String),
    /// The browser says that a page from another address has sent it.
    #[error(
        "refused a request to \"{host}\" that a web page of {origin} sent; if there is a proxy between them, let it pass on the header Host, and \
         start the server with --allow-host and the proxy's name; for a dashboard that you trust, start it with --allow-origin and \
         the dashboard's address; a program whose WebSockets always have an Origin needs a bearer token"
    )]
    OtherOrigin {
        /// Where the page comes from.
        origin: String,
        /// What the request was sent to.
        host: String,
    },
    /// Web pages can send this content type to any site.
    #[error("refused a request to a gRPC service: it needs the header Content-Type: application/grpc")]
    NotGrpc,
    /// The user with this number is neither the owner nor root.
    #[error(
        "refused the user with the number {0}: this server answers only the user who runs it, and root; use sudo, ask for an invitation \
         (`bosun invite user`) or, if all users of this machine may control the cluster, start the server with --local-users all"
    )]
    OtherUser(u32),
    /// The connection is on loopback, but its user is not known, for this reason.
    #[error(
        "refused a connection, because it is not known which user of this machine made it ({0}); use an invitation (`bosun invite`) or, \
         if all users and pods of this machine may control the cluster, start the server with --local-users all"
    )]
    UnidentifiedUser(String),
    /// Another machine has connected in plain text, or this one by an address that is not loopback.
    #[error(
        "refused a request in plain text: this server takes it only on loopback, and TLS from other machines; run `bosun invite user \
         NAME` on the server's machine, or `bosun invite node` for an agent, and type here what it prints; or connect to 127.0.0.1 there, \
         which works from here by SSH"
    )]
    PlainText,
    /// Another machine has connected by TLS, without a certificate.
    #[error(
        "refused a request from another machine without a client certificate or a token: this server does not know who sends it; ask for \
         an invitation, which `bosun invite user` prints on the server's machine, and use it with `bosun login`, or let a program send a \
         token, which `bosun invite program` or `kubectl create token` prints"
    )]
    NoCertificate,
    /// A client has proved that it has this key, but the cluster does not know whose it is.
    #[error(
        "this cluster does not know your key {0}: it was never let in, your access has ended, or the cluster was restored from an earlier \
         backup; ask an administrator for an invitation, which `bosun invite user` prints, and use it with `bosun login`"
    )]
    UnknownKey(KeyDigest),
    /// The route is for other callers.
    #[error("refused {caller} at {path}: {hint}")]
    WrongCaller {
        /// Who has sent it, by the name that roles know.
        user: String,
        /// The same for the message.
        caller: String,
        /// The path of the request.
        path: String,
        /// Who may use it.
        hint: &'static str,
    },
    /// The server answers everybody, but not with its keys.
    #[error(
        "refused a request for a backup, which has the keys of the cluster: ask on the server's machine as the user who runs it or with \
         sudo, or with the login of a person who is cluster-admin"
    )]
    Unproved,
    /// It has the header by which proxies pass on the requests of others.
    #[error(
        "refused a request that a proxy has passed on (it has the header {0}): it may come from somebody else than the user who runs this \
         server; connect directly or, to answer everybody, start the server with --local-users all"
    )]
    Proxied(HeaderName),
    /// It has a credential that is no token of this cluster.
    #[error(
        "refused the credential in the header Authorization: it is no token that this cluster has signed; get one with `kubectl create \
         token`, or leave the header out, as programs do that use the output of `bosun kubeconfig`"
    )]
    UnknownCredential,
    /// It has a token of this cluster that is not valid.
    #[error("refused a token of {subject}: {reason}")]
    InvalidToken {
        /// The name of its ServiceAccount.
        subject: String,
        /// Why it is not valid.
        reason: TokenError,
    },
    /// It has a token of this cluster, and others could read it on the way.
    #[error("refused a token in plain text, which others on the network can read: send it by https")]
    TokenInPlainText,
    /// It has the token of a browser that is not signed in any more.
    #[error(
        "refused the session of this browser: it has ended, or the server has started again; make a new link with `bosun ui --link`"
    )]
    SessionEnded,
    /// A browser that has signed in by a link may only use the Kubernetes API.
    #[error("refused a call of gRPC with the session of a browser: sessions are for the web page only")]
    CallOfBrowser,
    /// Another server forwards it without a caller, or for one of a kind that this version does not know.
    #[error(
        "refused a request that another server forwards for the caller {0:?}: this server does not know such callers; upgrade \
         the older of the two servers"
    )]
    UnknownCaller(HeaderValue),
    /// One of Bosun's own programs of this release has sent it, and could misread the answer or store an outdated object.
    #[error(
        "refused a client of Bosun {0}: the servers need {RELEASE_MIN} or newer; upgrade `bosun` or the library on that machine"
    )]
    OldClient(String),
}

impl BlockReason {
    /// Who has sent the request, by the name that roles know. Empty if that is not certain.
    pub(super) fn user(&self) -> &str {
        match self {
            Self::WrongCaller { user, .. } | Self::InvalidToken { subject: user, .. } => user,
            Self::FromPod
            | Self::OtherSite(_)
            | Self::UnknownHost(_)
            | Self::OtherOrigin { .. }
            | Self::NotGrpc
            | Self::OtherUser(_)
            | Self::UnidentifiedUser(_)
            | Self::PlainText
            | Self::NoCertificate
            | Self::UnknownKey(_)
            | Self::Unproved
            | Self::Proxied(_)
            | Self::UnknownCredential
            | Self::TokenInPlainText
            | Self::SessionEnded
            | Self::CallOfBrowser
            | Self::OldClient(_)
            | Self::UnknownCaller(_) => "",
        }
    }
}

/// Whether an agent on this machine has made the connection on behalf of a pod or its client. Nothing else tells these from the
/// connections of the agent's user.
pub(super) fn is_from_pod(peer: &Peer) -> bool {
    peer.address.ip().to_canonical() == POD_SOURCE
}

/// Refuses Bosun's own clients before [`RELEASE_MIN`]. Agents and servers get their refusals when they join or write.
pub(super) fn check_release<B>(request: &Request<B>) -> Result<(), BlockReason> {
    let user_agent = text(request.headers(), header::USER_AGENT.as_str());
    let path = request.uri().path();
    let is_for_clients = path.starts_with("/bosun.api.") || !path.starts_with("/bosun.");
    match user_agent
        .strip_prefix("bosun/")
        .and_then(|rest| rest.split(' ').next())
    {
        Some(release) if is_for_clients && !is_supported_release(release) => {
            Err(BlockReason::OldClient(release.to_owned()))
        }
        Some(_) | None => Ok(()),
    }
}

/// Checks the headers of a request from `peer`. `is_known` says whether a name, in lower case and without a port,
/// belongs to this server.
pub(super) fn check_request<B>(
    peer: &Peer,
    request: &Request<B>,
    is_known: impl Fn(&str) -> bool,
    allowed_origins: &[String],
) -> Result<(), BlockReason> {
    let headers = request.headers();
    let site = text(headers, SEC_FETCH_SITE);
    // A link in a chat or a mail may lead to the web page. The page is the same for everybody, and the other site cannot read it.
    let follows_link = is_page(request.uri().path()) && text(headers, SEC_FETCH_MODE) == NAVIGATE;
    if !follows_link && !matches!(site.as_ref(), "" | "same-origin" | "none") {
        return Err(BlockReason::OtherSite(site.into_owned()));
    }
    // A host name in the request target takes precedence over the header. Source: HTTP.
    let host = match request.uri().authority() {
        Some(authority) => Cow::Borrowed(authority.as_str()),
        None => text(headers, header::HOST.as_str()),
    };
    let is_known = |authority: &str| is_local_or_address(authority) || is_known(&host_name_of(authority));
    // Browsers always send a host name. Health checks with HTTP/1.0 do not.
    let may_be_browser = !has_key(peer) && !is_plain_http2(peer, request.version());
    if !host.is_empty() && may_be_browser && !is_known(&host) {
        return Err(BlockReason::UnknownHost(host_name_of(&host)));
    }
    let origin = text(headers, header::ORIGIN.as_str());
    // `kubectl proxy` replaces Host by the server's address and leaves Origin unchanged. The browser still says that
    // page and proxy are the same site.
    let is_behind_proxy = || {
        let authority = origin.split_once("://").map(|(_, authority)| authority);
        site == "same-origin" && authority.is_some_and(is_known)
    };
    if !origin.is_empty()
        && !is_origin_of(&origin, &host)
        && !allowed_origins
            .iter()
            .any(|allowed| allowed.eq_ignore_ascii_case(&origin))
        && !is_behind_proxy()
        && !is_web_socket_of_program(headers)
    {
        return Err(BlockReason::OtherOrigin {
            origin: origin.into_owned(),
            host: host.into_owned(),
        });
    }
    if Protocol::of(request.uri().path()) == Protocol::Grpc && !is_grpc(headers) {
        return Err(BlockReason::NotGrpc);
    }
    Ok(())
}

/// Whether a program opens a WebSocket; some libraries always send an `Origin`. Neither a page nor its browser can add a bearer token
/// to that request. `kubectl proxy` can, and a browser shows a client certificate by itself.
fn is_web_socket_of_program(headers: &HeaderMap) -> bool {
    text(headers, header::UPGRADE.as_str()).eq_ignore_ascii_case("websocket")
        && bearer_token(headers).is_some()
        && !headers.keys().any(is_of_proxy)
}

/// Whether the client has proved by TLS that it has a key. Then no other name can lead a browser here: the browser would refuse
/// this server's certificate, which does not have the name of the page.
fn has_key(peer: &Peer) -> bool {
    matches!(peer.identity, PeerIdentity::Key(_) | PeerIdentity::Server { .. })
}

/// Whether the client speaks HTTP/2 in plain text, as our own clients, agents and servers do. No browser does, so these programs may
/// reach the server by any alias in DNS. Source: the FAQ of HTTP/2.
fn is_plain_http2(peer: &Peer, version: Version) -> bool {
    peer.encryption == Encryption::None && version == Version::HTTP_2
}

/// Whether the content type is that of gRPC.
pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = text(headers, header::CONTENT_TYPE.as_str()).to_ascii_lowercase();
    let rest = content_type.strip_prefix("application/grpc");
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['+', ';', ' ']))
}

/// The name in `NAME[:PORT]`, in lower case; an IPv6 address without its brackets.
pub(super) fn host_name_of(authority: &str) -> String {
    let host = authority.rsplit_once('@').map_or(authority, |(_user, host)| host);
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next(),
        None => host.split(':').next(),
    };
    let name = name.unwrap_or_default().trim_end_matches('.');
    name.to_ascii_lowercase()
}

/// Whether the host is an IP address, or a name that always means the browser's own machine. DNS cannot change either.
fn is_local_or_address(authority: &str) -> bool {
    let name = host_name_of(authority);
    // Browsers also accept 127.1 and 0x7f000001 as addresses. Source: the URL standard, which decides by the last part.
    let last = name.rsplit('.').next().unwrap_or_default();
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_hexadecimal = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    name == "localhost"
        || name.ends_with(".localhost")
        || name.contains(':')
        || name.parse::<IpAddr>().is_ok()
        || is_number(last)
        || last.strip_prefix("0x").is_some_and(is_hexadecimal)
}

/// Whether a page of `origin` was loaded from `host`.
fn is_origin_of(origin: &str, host: &str) -> bool {
    let Some((scheme, authority)) = origin.split_once("://") else {
        return false;
    };
    let default_port = match scheme {
        "http" => ":80",
        "https" => ":443",
        _ => return false,
    };
    let plain = |authority: &str| {
        let authority = authority.strip_suffix(default_port).unwrap_or(authority);
        authority.to_ascii_lowercase()
    };
    plain(authority) == plain(host)
}

/// A header as text; empty when it is absent.
fn text<'h>(headers: &'h HeaderMap, name: &str) -> Cow<'h, str> {
    let value = headers.get(name);
    value.map_or(Cow::Borrowed(""), |value| {
        String::from_utf8_lossy(value.as_bytes())
    })
}

#[cfg(test)]
#[path = "rules_tests.rs"]
mod tests;
