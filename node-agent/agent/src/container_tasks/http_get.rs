//! Sends one HTTP request of which only the response status counts. Written by hand: an HTTP client library would
//! bring connection pools and bodies, which probes do not need.

use std::io::ErrorKind;

use bosun_host::Network;
use bosun_identity::connect_unverified;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::pod::action::{HttpGet, Scheme, join};

/// How much of the response is searched for its status and Location, in bytes.
const HEAD_BYTES_MAX: usize = 16 << 10;
/// A longer chain of redirects is a loop.
const REDIRECTS_MAX: usize = 10;

/// Sends `request` and follows redirects within its host. A status from 200 to 399 is a success, and so is a
/// redirect to another host.
pub(super) async fn get(network: &dyn Network, request: &HttpGet) -> Result<(), String> {
    let mut request = request.clone();
    for _ in 0..=REDIRECTS_MAX {
        let address = join(&request.host, request.port);
        let mut answer = exchange(network, &address, &request).await;
        let is_plain = answer
            .as_ref()
            .is_err_and(|error| error.kind() == ErrorKind::Unsupported);
        if is_plain && request.scheme == Scheme::HttpsOrHttp {
            request.scheme = Scheme::Http;
            // Its author has meant it to be encrypted.
            request
                .headers
                .retain(|(name, _)| !name.eq_ignore_ascii_case("authorization"));
            answer = exchange(network, &address, &request).await;
        }
        let head = answer.map_err(|error| format!("GET {} at {address}: {error}", request.path))?;
        match next(&request, &head)? {
            Some(onward) => request = onward,
            None => return Ok(()),
        }
    }
    Err(format!("more than {REDIRECTS_MAX} redirects"))
}

/// Returns the head of the response as text.
async fn exchange(network: &dyn Network, address: &str, request: &HttpGet) -> std::io::Result<String> {
    let mut connection = network.connect(address).await?;
    if request.scheme != Scheme::Http {
        connection = connect_unverified(connection, &request.host).await?;
    }
    connection.write_all(text(address, request).as_bytes()).await?;
    connection.flush().await?;
    let mut head = Vec::new();
    let mut piece = [0_u8; 2048];
    while head.len() < HEAD_BYTES_MAX && !head.windows(4).any(|end| end == b"\r\n\r\n") {
        match connection.read(&mut piece).await? {
            0 => break,
            count => head.extend_from_slice(&piece[..count]),
        }
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

fn text(address: &str, request: &HttpGet) -> String {
    let clean = |text: &str| text.replace(|letter: char| letter.is_control(), "");
    let mut lines = vec![format!(
        "GET {} HTTP/1.1",
        clean(&request.path).replace(' ', "%20")
    )];
    let defaults = [
        ("Host", address),
        ("User-Agent", concat!("bosun-probe/", env!("CARGO_PKG_VERSION"))),
        ("Accept", "*/*"),
        ("Connection", "close"),
    ];
    for (name, value) in defaults {
        let stated = request
            .headers
            .iter()
            .any(|(stated, _)| stated.eq_ignore_ascii_case(name));
        if !stated {
            lines.push(format!("{name}: {value}"));
        }
    }
    for (name, value) in &request.headers {
        lines.push(format!("{}: {}", clean(name), clean(value)));
    }
    lines.join("\r\n") + "\r\n\r\n"
}

/// The next request, if the response is a redirect within the host.
fn next(request: &HttpGet, head: &str) -> Result<Option<HttpGet>, String> {
    let mut lines = head.lines();
    let status = lines
        .next()
        .and_then(|line| line.strip_prefix("HTTP/"))
        .and_then(|rest| rest.split(' ').nth(1))
        .and_then(|code| code.parse::<u16>().ok())
        .ok_or_else(|| format!("GET {}: the answer is not HTTP", request.path))?;
    if !(200..400).contains(&status) {
        return Err(format!("GET {}: status {status}", request.path));
    }
    if !matches!(status, 301 | 302 | 303 | 307 | 308) {
        return Ok(None);
    }
    let location = lines
        .take_while(|line| !line.is_empty())
        .filter_map(|line| line.split_once(':'))
        .find(|(name, _)| name.eq_ignore_ascii_case("location"));
    Ok(location.and_then(|(_, location)| within(request, location.trim())))
}

/// The request for `location`; `None` if that is on another host or uses neither HTTP nor HTTPS.
fn within(request: &HttpGet, location: &str) -> Option<HttpGet> {
    let mut onward = request.clone();
    let absolute = match location.split_once("://") {
        Some(("http", rest)) => Some((Scheme::Http, 80, rest)),
        Some(("https", rest)) => Some((Scheme::Https, 443, rest)),
        _ => None,
    };
    if let Some((scheme, default_port, rest)) = absolute {
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()?),
            _ => (authority, default_port),
        };
        if host.trim_matches(['[', ']']) != request.host.trim_matches(['[', ']']) {
            return None;
        }
        onward.scheme = scheme;
        onward.port = port;
        onward.path = format!("/{path}");
        return Some(onward);
    }
    if location.contains("://") || location.starts_with("//") {
        return None;
    }
    onward.path = if location.starts_with('/') {
        location.to_owned()
    } else {
        let directory = request
            .path
            .rsplit_once('/')
            .map_or("", |(directory, _)| directory);
        format!("{directory}/{location}")
    };
    Some(onward)
}

#[cfg(test)]
mod tests {
    use bosun_host::Host;

    use super::*;

    fn request() -> HttpGet {
        HttpGet {
            scheme: Scheme::Http,
            host: "10.0.0.1".to_owned(),
            port: 80,
            path: "/a/b".to_owned(),
            headers: vec![("host".to_owned(), "web\r\nX: y".to_owned())],
        }
    }

    /// The redirect as `PORT PATH`, or `done`, or the error.
    fn check(head: &str) -> String {
        match next(&request(), head) {
            Ok(Some(onward)) => format!("{} {}", onward.port, onward.path),
            Ok(None) => "done".to_owned(),
            Err(error) => error,
        }
    }

    #[test]
    fn the_status_decides_and_only_redirects_within_the_host_are_followed() {
        assert_eq!(check("HTTP/1.1 200 OK\r\n\r\n"), "done");
        assert_eq!(check("HTTP/1.0 399 \r\n"), "done");
        assert!(check("HTTP/1.1 500 Oh\r\n\r\n").contains("status 500"));
        assert!(check("SSH-2.0").contains("not HTTP"));
        let redirect =
            |location: &str| check(&format!("HTTP/1.1 302 Found\r\nlocation: {location}\r\n\r\nbody"));
        assert_eq!(redirect("/x?y"), "80 /x?y");
        assert_eq!(redirect("c"), "80 /a/c");
        assert_eq!(redirect("http://10.0.0.1:81/z"), "81 /z");
        assert_eq!(redirect("https://10.0.0.1/z"), "443 /z");
        assert!(
            within(&request(), "https://10.0.0.1/z").is_some_and(|onward| onward.scheme == Scheme::Https)
        );
        for elsewhere in ["http://10.0.0.2/z", "ftp://10.0.0.1/z", "//10.0.0.2/z"] {
            assert_eq!(redirect(elsewhere), "done");
        }
    }

    #[test]
    fn stated_headers_replace_the_usual_ones_and_cannot_add_lines() {
        let text = text("10.0.0.1:80", &request());
        assert!(text.starts_with("GET /a/b HTTP/1.1\r\n"), "{text}");
        assert!(text.ends_with("\r\nhost: webX: y\r\n\r\n"), "{text}");
        assert!(!text.contains("Host:"), "{text}");
    }

    /// A port that answers one connection after the other with 500, in plain text.
    async fn plain_server(network: &dyn Network) -> u16 {
        let listener = network.listen(([127, 0, 0, 1], 0).into()).await.unwrap();
        let port = listener.address().port();
        tokio::spawn(async move {
            while let Ok(mut connection) = listener.accept().await {
                assert_ne!(connection.read(&mut [0; 4096]).await.unwrap(), 0);
                connection.write_all(b"HTTP/1.1 500 Oh\r\n\r\n").await.unwrap();
            }
        });
        port
    }

    async fn ask(scheme: Scheme, port: u16, path: &str) -> Result<(), String> {
        let request = HttpGet {
            scheme,
            host: "127.0.0.1".to_owned(),
            port,
            path: path.to_owned(),
            headers: Vec::new(),
        };
        get(&*Host::system().network, &request).await
    }

    #[tokio::test]
    async fn only_hooks_fall_back_to_plain_text() {
        let port = plain_server(&*Host::system().network).await;
        let probe = ask(Scheme::Https, port, "/").await.unwrap_err();
        assert!(probe.ends_with("does not speak TLS"), "{probe}");
        assert_eq!(
            ask(Scheme::HttpsOrHttp, port, "/").await.unwrap_err(),
            "GET /: status 500"
        );
    }
}
