//! Single HTTP requests: TLS, proxies, timeouts, retries and limits of size.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bosun_identity::tls_error;
use bytes::Bytes;
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::header::RETRY_AFTER;
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Request, Response};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{AlertDescription, CertificateError, ClientConfig, InvalidMessage};
use tokio::time::{Instant, sleep, timeout};
use url::Url;

use super::endpoints::{authority, is_loopback};
use crate::failure::{Cause, Failure};
use crate::manifest::DOCUMENT_BYTES_MAX;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// A DNS lookup that fails later than this has timed out, which getaddrinfo(3) does not report. The resolver's default timeout is 5 s.
const PROMPT_FAILURE_MAX: Duration = Duration::from_secs(4);
/// How long a server may send nothing. Also the time for a whole document.
const STALL_TIMEOUT: Duration = Duration::from_mins(1);
/// The pause before each retry, unless the server names one.
const RETRY_PAUSES: [Duration; 3] = [
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(3),
];
/// If a server asks for a longer pause, the pull fails, so that the pod shows the reason.
pub(super) const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

/// The connections of a store. They hold no logins, tokens or cookies, so all pods share them.
pub(crate) struct Clients {
    direct: Client,
    proxied: Client,
    /// The rules by which `proxied` chooses a proxy.
    proxies: Matcher,
}

impl Clients {
    /// Reads the certificates of the machine and these files. Blocks.
    pub(crate) fn new(ca_files: &[PathBuf]) -> io::Result<Self> {
        let mut certificates = rustls_native_certs::load_native_certs().certs;
        for path in ca_files {
            let problem =
                match CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>) {
                    Ok(found) if found.is_empty() => "it has no certificate in PEM format".to_owned(),
                    Ok(found) => {
                        certificates.extend(found);
                        continue;
                    }
                    Err(error) => error.to_string(),
                };
            return Err(io::Error::other(format!(
                "cannot read --registry-ca {}: {problem}",
                path.display()
            )));
        }
        let tls = bosun_identity::client_trusting(certificates);
        Ok(Self {
            direct: builder(tls.clone())
                .no_proxy()
                .build()
                .map_err(io::Error::other)?,
            proxied: builder(tls).build().map_err(io::Error::other)?,
            proxies: Matcher::from_system(),
        })
    }

    /// Sends a request, and repeats it if the connection breaks or the server is overloaded. Follows no redirect.
    pub(super) async fn send(&self, request: &Request) -> Result<Response, Failure> {
        let proxy = self.proxy_for(request.url())?;
        let client = if proxy.is_some() {
            &self.proxied
        } else {
            &self.direct
        };
        let (server, mut pauses) = (authority(request.url()), RETRY_PAUSES.into_iter());
        loop {
            let started = Instant::now();
            let copy = request.try_clone().expect("the body is not a stream");
            let result = timeout(STALL_TIMEOUT, client.execute(copy))
                .await
                .map_err(|_| stalled(server))?;
            let pause = pauses.next().and_then(|pause| match &result {
                Ok(response) if matches!(response.status().as_u16(), 408 | 429 | 500 | 502..=504) => {
                    Some(retry_after(response).unwrap_or(pause)).filter(|pause| *pause <= RETRY_AFTER_MAX)
                }
                Ok(_) => None,
                Err(error) => (!error.is_connect()).then_some(pause),
            });
            match pause {
                Some(pause) => sleep(pause).await,
                None => {
                    return result
                        .map_err(|error| unreachable(server, proxy.as_deref(), started.elapsed(), error));
                }
            }
        }
    }

    /// The address of the proxy for a URL, without its password. Loopback has none, because a proxy cannot reach it.
    fn proxy_for(&self, url: &Url) -> Result<Option<String>, Failure> {
        let origin = url
            .origin()
            .ascii_serialization()
            .parse()
            .map_err(Failure::other)?;
        let Some(proxy) = self.proxies.intercept(&origin).filter(|_| !is_loopback(url)) else {
            return Ok(None);
        };
        let address = proxy.uri().to_string().trim_end_matches('/').to_owned();
        if address.starts_with("socks") {
            return Err(Failure::other(format!(
                "cannot reach {} through the proxy {address}: SOCKS is not supported; set HTTPS_PROXY to an HTTP proxy, or add \
                 the registry to NO_PROXY",
                authority(url)
            )));
        }
        Ok(Some(address))
    }
}

pub(crate) fn builder(tls: ClientConfig) -> ClientBuilder {
    Client::builder()
        .user_agent(concat!("bosun/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(tls)
        .connect_timeout(CONNECT_TIMEOUT)
        .redirect(Policy::none())
}

/// The pause that a response asks for, if it is given in seconds.
pub(super) fn retry_after(response: &Response) -> Option<Duration> {
    header(response, RETRY_AFTER.as_str())?
        .parse()
        .ok()
        .map(Duration::from_secs)
}

pub(super) fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

/// The next part of a body.
pub(super) async fn chunk(response: &mut Response) -> Result<Option<Bytes>, Failure> {
    let chunk = timeout(STALL_TIMEOUT, response.chunk()).await;
    let server = authority(response.url());
    chunk
        .map_err(|_| stalled(server))?
        .map_err(|error| reason(error).within(format_args!("the connection to {server} broke")))
}

/// A whole body that is expected to be small.
pub(crate) async fn document(mut response: Response) -> Result<Vec<u8>, Failure> {
    let server = authority(response.url()).to_owned();
    let read = async {
        let mut body = Vec::new();
        while let Some(chunk) = chunk(&mut response).await? {
            body.extend_from_slice(&chunk);
            if body.len() > DOCUMENT_BYTES_MAX {
                return Err(Failure::other(format!(
                    "{server} sent a document of more than {} MiB",
                    DOCUMENT_BYTES_MAX >> 20
                )));
            }
        }
        Ok(body)
    };
    timeout(STALL_TIMEOUT, read).await.map_err(|_| stalled(&server))?
}

/// The innermost cause of an error, without the URL.
pub(crate) fn reason(error: reqwest::Error) -> Failure {
    Failure::other(innermost(&error.without_url()))
}

fn innermost<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    error.source().map_or(error, innermost)
}

fn stalled(server: &str) -> Failure {
    Failure::other(format!(
        "{server} has not answered for {} s; if it is a cache that is still fetching the image, a later attempt may succeed",
        STALL_TIMEOUT.as_secs()
    ))
}

fn unreachable(server: &str, proxy: Option<&str>, elapsed: Duration, error: reqwest::Error) -> Failure {
    let tls = tls_error(&error);
    let cause = if error.is_connect() && !tls.is_some_and(is_about_certificate) {
        Cause::NoConnection
    } else {
        Cause::Other
    };
    let is_absent = proxy.is_none() && is_offline(&error, elapsed);
    let problem = match tls {
        Some(tls) => explain_handshake(server, tls),
        None if error.is_connect() && error.is_timeout() => format!(
            "the connection timed out after {} s; check the node's DNS, firewall and HTTPS_PROXY",
            elapsed.as_secs()
        ),
        None => reason(error).message,
    };
    let route = proxy
        .map(|proxy| format!(" through the proxy {proxy}"))
        .unwrap_or_default();
    Failure {
        is_absent,
        ..Failure::new(cause, format!("cannot reach {server}{route}: {problem}"))
    }
}

/// Whether the node has no address for the server, or no route to it. A refused connection may be a server that restarts.
fn is_offline(error: &reqwest::Error, elapsed: Duration) -> bool {
    let kind = innermost(error).downcast_ref::<io::Error>().map(io::Error::kind);
    elapsed < PROMPT_FAILURE_MAX && (error.is_dns() || kind == Some(io::ErrorKind::NetworkUnreachable))
}

/// Why a TLS handshake has failed, and what the user can do.
fn explain_handshake(server: &str, error: &rustls::Error) -> String {
    match error {
        rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "no trusted CA has signed its certificate, which is checked even with --insecure-registry; install the package \
             ca-certificates on the node, or name the registry's CA or self-signed certificate with --registry-ca".to_owned()
        }
        rustls::Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => "its certificate is signed with an unsupported algorithm, such as SHA-1, or ECDSA with P-521 or SHA-512; sign the \
              registry's certificates with RSA, P-256 or P-384 and SHA-256, or pull through --registry-mirror".to_owned(),
        rustls::Error::AlertReceived(AlertDescription::HandshakeFailure) => format!(
            "{error}; the registry may need what is not supported: a key with P-521, an old cipher, or a client certificate"
        ),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            format!("{error}; if it speaks plain HTTP, add --insecure-registry {server}")
        }
        _ => error.to_string(),
    }
}

/// Whether the server speaks TLS but has not proved its identity. Then a pull must not fall back to plain HTTP.
fn is_about_certificate(error: &rustls::Error) -> bool {
    matches!(
        error,
        rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tls_error_decides_the_cure_and_the_fallback_to_plain_http() {
        let untrusted = rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        assert!(explain_handshake("registry", &untrusted).ends_with("--registry-ca"));
        assert!(is_about_certificate(&untrusted));

        let expired = rustls::Error::InvalidCertificate(CertificateError::Expired);
        assert_eq!(explain_handshake("registry", &expired), expired.to_string());
        assert!(is_about_certificate(&expired));

        let plain = rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType);
        assert!(explain_handshake("registry", &plain).ends_with("--insecure-registry registry"));
        assert!(!is_about_certificate(&plain));
    }
}
