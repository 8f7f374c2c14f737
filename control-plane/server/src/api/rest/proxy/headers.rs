//! Which headers pass the proxy. A pod gets none of the caller's credentials, and cannot speak for the server or its web page. Pure.

use http::{HeaderMap, HeaderValue, StatusCode, header};

/// These concern one connection (RFC 9110), or the servers. A name that ends with a hyphen is a prefix.
const NEVER: &[&str] = &[
    "bosun-",
    "connection",
    "keep-alive",
    "proxy-",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// Credentials, and what the proxy decides. Links cannot be rewritten in a compressed page.
const NOT_TO_POD: &[&str] = &[
    "accept-encoding",
    "authorization",
    "cookie",
    "expect",
    "host",
    "impersonate-",
    "sec-websocket-",
    "x-forwarded-uri",
];
/// Clients would apply these to the whole server.
const NOT_TO_CLIENT: &[&str] = &[
    "access-control-",
    "alt-svc",
    "clear-site-data",
    "grpc-",
    "nel",
    "refresh",
    "report-to",
    "service-worker-allowed",
    "set-cookie",
    "strict-transport-security",
    "www-authenticate",
];

/// The URL of a request. The client knows it as `prefix` and `path`, the pod as `host` and `path`.
#[derive(Clone, Copy)]
pub(super) struct ProxiedUrl<'a> {
    pub(super) prefix: &'a str,
    pub(super) host: &'a str,
    pub(super) path: &'a str,
}

/// The headers of a request that the pod gets.
pub(super) fn for_pod(headers: &HeaderMap) -> HeaderMap {
    without(headers, NOT_TO_POD)
}

/// The headers of the response. Fails for a redirect that leaves the prefix: the client would follow it with its credentials.
pub(super) fn for_client(
    status: StatusCode,
    of_pod: &HeaderMap,
    url: ProxiedUrl<'_>,
) -> Result<HeaderMap, String> {
    let mut headers = without(of_pod, NOT_TO_CLIENT);
    // A browser gives the page an origin of its own, and runs none of its scripts.
    headers.insert(
        header::CONTENT_SECURITY_POLICY,
        HeaderValue::from_static("sandbox"),
    );
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    if let Some(location) = of_pod.get(header::LOCATION) {
        let location = String::from_utf8_lossy(location.as_bytes());
        if let Some(inside) = below(url, &location) {
            headers.insert(header::LOCATION, inside);
        } else if status.is_redirection() {
            return Err(format!(
                "it redirects to {location:?}, which may be outside the pod; use port-forward"
            ));
        }
    }
    Ok(headers)
}

/// Whether the body is a whole page of HTML that is not compressed.
pub(super) fn is_plain_html(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    content_type.is_some_and(|name| name.as_bytes().starts_with(b"text/html"))
        && !headers.contains_key(header::CONTENT_ENCODING)
        && !headers.contains_key(header::CONTENT_RANGE)
}

fn without(headers: &HeaderMap, names: &[&str]) -> HeaderMap {
    let is_listed = |name: &str| {
        let mut listed = NEVER.iter().chain(names);
        listed.any(|listed| name == *listed || (listed.ends_with('-') && name.starts_with(*listed)))
    };
    let kept = headers.iter().filter(|(name, _)| !is_listed(name.as_str()));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// A location of the pod as the client has to ask for it. `None` unless it certainly stays below the prefix.
fn below(url: ProxiedUrl<'_>, mut location: &str) -> Option<HeaderValue> {
    let ProxiedUrl {
        prefix,
        path: asked,
        host,
    } = url;
    if let Some(absolute) = location
        .strip_prefix("http://")
        .or_else(|| location.strip_prefix("https://"))
    {
        let (authority, path) = absolute.split_at(absolute.find('/')?);
        location = matches!(host.strip_prefix(authority)?, "" | ":80" | ":443").then_some(path)?;
    }
    let path = location
        .split(['?', '#'])
        .next()?
        .to_ascii_lowercase()
        .replace("%2e", ".");
    // Browsers read a backslash as a slash, and skip tabs.
    if path.starts_with("//")
        || path.contains(['\\', '\t', ' '])
        || path.split('/').any(|segment| segment == "..")
    {
        return None;
    }
    let start = match path.split('/').next()? {
        // The program may have been told its prefix.
        "" if location.starts_with(&format!("{prefix}/")) || path.is_empty() => String::new(),
        "" => prefix.to_owned(),
        scheme if scheme.contains(':') => return None,
        _ => format!("{prefix}{}/", asked.rsplit_once('/').unwrap_or_default().0),
    };
    format!("{start}{location}").parse().ok()
}
