//! What the HTTP clients for webhooks and for the collector of traces have in common.

use bosun_client::innermost_cause;
use bosun_identity::tls_error;
use chrono::DateTime;
use reqwest::header::{DATE, HeaderMap, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Response};
use rustls::CertificateError;
use rustls::pki_types::CertificateDer;
use std::time::Duration;
use tokio::time::timeout;

/// How long the body of a successful answer may take. The status has said already that the request has arrived.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// A client that trusts the CA certificates of this machine, and these. It works without any, for `http://`.
///
/// It follows no redirect. A redirect could lead to an address that is not allowed, or give credentials to another server.
pub(crate) fn builder(mut certificates: Vec<CertificateDer<'static>>) -> ClientBuilder {
    certificates.extend(rustls_native_certs::load_native_certs().certs);
    builder_trusting(certificates)
}

/// Like [`builder`], but trusts only these certificates.
pub(crate) fn builder_trusting(certificates: Vec<CertificateDer<'static>>) -> ClientBuilder {
    Client::builder()
        .user_agent(concat!("bosun/", env!("CARGO_PKG_VERSION")))
        .tls_backend_preconfigured(bosun_identity::client_trusting(certificates))
        .redirect(Policy::none())
}

/// Why a request failed, without the address.
pub(crate) fn cause(error: reqwest::Error) -> String {
    if matches!(
        tls_error(&error),
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))
    ) {
        "the server does not trust the certificate of the receiver; install the package ca-certificates on the servers, or add \
         the certificate or its CA to their CA certificates, and restart them"
            .to_owned()
    } else {
        innermost_cause(&error.without_url())
    }
}

/// The pause that an answer asks for. A date counts from the answer's own header Date, so the clocks need not agree. Source: RFC 9110.
pub(crate) fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = |text: &str| DateTime::parse_from_rfc2822(text).ok();
    (date(value)? - date(headers.get(DATE)?.to_str().ok()?)?)
        .to_std()
        .ok()
}

/// The body of an answer. Empty if it is longer than the limit, or does not arrive soon.
pub(crate) async fn short_body(mut answer: Response, bytes_max: usize) -> Vec<u8> {
    let read = async {
        let mut body = Vec::new();
        while let Some(chunk) = answer.chunk().await.ok()? {
            body.extend_from_slice(&chunk);
            if body.len() > bytes_max {
                return None;
            }
        }
        Some(body)
    };
    timeout(BODY_TIMEOUT, read)
        .await
        .ok()
        .flatten()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_has_seconds_or_a_date() {
        for (value, expected) in [
            ("300", Some(300)),
            ("Thu, 01 Jan 2026 00:02:00 GMT", Some(120)),
            ("Wed, 31 Dec 2025 00:00:00 GMT", None),
            ("soon", None),
        ] {
            let headers = [(RETRY_AFTER, value), (DATE, "Thu, 01 Jan 2026 00:00:00 GMT")];
            let headers = HeaderMap::from_iter(headers.map(|(name, value)| (name, value.parse().unwrap())));
            assert_eq!(
                retry_after(&headers),
                expected.map(Duration::from_secs),
                "{value}"
            );
        }
    }
}
