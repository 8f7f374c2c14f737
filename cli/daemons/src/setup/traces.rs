//! Reads the variables of OpenTelemetry, which say where a server sends traces, and posts them there.
//!
//! Only the operator of the server can set them. So, unlike the addresses of webhooks, this one may be on the same machine.

use crate::setup::http_client::{self, cause};
use bosun_commands::environment::Environment;
use bosun_commands::version::VERSION;
use bosun_control_plane::{CollectorError, TraceCollector, TraceSampler, TraceSettings};
use bosun_host::Disk;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::{Client, StatusCode, Url};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::OnceCell;

const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";
const TRACES_ENDPOINT: &str = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT";
const PROTOCOL: &str = "http/protobuf";
const SERVICE_NAME: &str = "service.name";
/// How much of an answer is read. It has only the number of rejected spans, and a sentence about them.
const ANSWER_BYTES_MAX: usize = 64 << 10;

/// Where a server sends traces, and which; `None` without a collector. What is not valid is logged and ignored. Source of all rules:
/// OpenTelemetry's specification.
pub(crate) fn settings(environment: &Environment, disk: &dyn Disk) -> Option<TraceSettings> {
    let variables = Variables(&environment.otel);
    let is_disabled = variables
        .get("OTEL_SDK_DISABLED")
        .is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if is_disabled || variables.get("OTEL_TRACES_EXPORTER") == Some("none") {
        return None;
    }
    let url = variables.endpoint()?;
    if let Some(wanted) = variables.for_traces("PROTOCOL")
        && wanted != PROTOCOL
    {
        tracing::warn!(
            wanted,
            "traces are sent by http/protobuf, which collectors take at port 4318"
        );
    }
    if variables.for_traces("CLIENT_CERTIFICATE").is_some() {
        tracing::warn!(
            "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE is ignored; put credentials for the collector into OTEL_EXPORTER_OTLP_HEADERS"
        );
    }
    Some(TraceSettings {
        collector: Arc::new(Collector {
            url,
            headers: variables.headers(),
            certificates: variables.certificates(disk),
            client: OnceCell::new(),
        }),
        resource: variables.resource(),
        sampler: variables.sampler(),
    })
}

/// The variables that begin with `OTEL_`.
struct Variables<'a>(&'a [(String, String)]);

impl<'a> Variables<'a> {
    /// An empty variable counts as missing.
    fn get(&self, name: &str) -> Option<&'a str> {
        let (_, value) = self.0.iter().find(|(known, _)| known == name)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    /// A setting of the exporter for traces or, without that, for all signals.
    fn for_traces(&self, setting: &str) -> Option<&'a str> {
        self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{setting}"))
            .or_else(|| self.get(&format!("OTEL_EXPORTER_OTLP_{setting}")))
    }

    fn endpoint(&self) -> Option<Url> {
        let (variable, address) = if let Some(address) = self.get(TRACES_ENDPOINT) {
            (TRACES_ENDPOINT, address.to_owned())
        } else {
            let base = self.get(ENDPOINT)?.trim_end_matches('/');
            (ENDPOINT, format!("{base}/v1/traces"))
        };
        let url = Url::parse(&address).ok();
        let url = url.filter(|url| ["http", "https"].contains(&url.scheme()));
        if url.is_none() {
            tracing::warn!(
                variable,
                "no traces are sent, because this is no address; write it like http://127.0.0.1:4318"
            );
        }
        url
    }

    fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        let text = self.for_traces("HEADERS").unwrap_or_default();
        for written in text.split(',').filter(|written| !written.trim().is_empty()) {
            if let Some((name, value)) = header(written) {
                headers.insert(name, value);
            } else {
                // The log must not have it: without `=` in the right place, credentials look like a name.
                tracing::warn!(
                    "a header in OTEL_EXPORTER_OTLP_HEADERS is not valid, so traces are sent without it; write NAME=VALUE"
                );
            }
        }
        headers
    }

    /// The certificates that are trusted for the collector, besides those of the machine.
    fn certificates(&self, disk: &dyn Disk) -> Vec<CertificateDer<'static>> {
        let Some(file) = self.for_traces("CERTIFICATE") else {
            return Vec::new();
        };
        let read = || {
            let text = disk.read(Path::new(file)).map_err(|error| error.to_string())?;
            let certificates: Vec<_> = CertificateDer::pem_slice_iter(&text).flatten().collect();
            if certificates.is_empty() {
                return Err("the file has no certificate in PEM".to_owned());
            }
            Ok(certificates)
        };
        read().unwrap_or_else(|why| {
            tracing::warn!(file, why, "OTEL_EXPORTER_OTLP_CERTIFICATE is ignored");
            Vec::new()
        })
    }

    /// What the collector is told about the server.
    fn resource(&self) -> Vec<(String, String)> {
        let name = self.get("OTEL_SERVICE_NAME");
        let name = name.map(|name| (SERVICE_NAME.to_owned(), name.to_owned()));
        let mut resource: Vec<_> = name.into_iter().collect();
        let defaults = [(SERVICE_NAME, "bosun"), ("service.version", VERSION)];
        let defaults = defaults.map(|(name, value)| (name.to_owned(), value.to_owned()));
        // The first one of each name counts.
        for (name, value) in pairs(self.get("OTEL_RESOURCE_ATTRIBUTES"))
            .into_iter()
            .chain(defaults)
        {
            if resource.iter().all(|(known, _)| *known != name) {
                resource.push((name, value));
            }
        }
        resource
    }

    fn sampler(&self) -> TraceSampler {
        let (follows_clients, share) = match self.get("OTEL_TRACES_SAMPLER") {
            None | Some("parentbased_always_on") => (true, 1.0),
            Some("parentbased_always_off") => (true, 0.0),
            Some("parentbased_traceidratio") => (true, self.share()),
            Some("always_on") => (false, 1.0),
            Some("always_off") => (false, 0.0),
            Some("traceidratio") => (false, self.share()),
            Some(unknown) => {
                tracing::warn!(unknown, "OTEL_TRACES_SAMPLER is ignored, so all traces are sent");
                (true, 1.0)
            }
        };
        TraceSampler {
            follows_clients,
            share,
        }
    }

    fn share(&self) -> f64 {
        let Some(text) = self.get("OTEL_TRACES_SAMPLER_ARG") else {
            return 1.0;
        };
        let share = text
            .parse::<f64>()
            .ok()
            .filter(|share| (0.0..=1.0).contains(share));
        share.unwrap_or_else(|| {
            tracing::warn!(
                text,
                "OTEL_TRACES_SAMPLER_ARG is no number from 0 to 1, so all traces are sent"
            );
            1.0
        })
    }
}

/// Reads `name=value,name=value`, with values that are percent-encoded.
fn pairs(text: Option<&str>) -> Vec<(String, String)> {
    text.unwrap_or_default().split(',').filter_map(pair).collect()
}

fn pair(text: &str) -> Option<(String, String)> {
    let (name, value) = text.split_once('=')?;
    Some((name.trim().to_owned(), decoded(value.trim())))
}

/// A header with a value that logs do not show.
fn header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = pair(text)?;
    let mut value = HeaderValue::try_from(value).ok()?;
    value.set_sensitive(true);
    Some((HeaderName::try_from(name).ok()?, value))
}

fn decoded(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let code = part.get(..2).and_then(|code| u8::from_str_radix(code, 16).ok());
        if let Some(byte) = code {
            bytes.push(byte);
            bytes.extend_from_slice(&part.as_bytes()[2..]);
        } else {
            bytes.push(b'%');
            bytes.extend_from_slice(part.as_bytes());
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[derive(Debug)]
struct Collector {
    url: Url,
    headers: HeaderMap,
    certificates: Vec<CertificateDer<'static>>,
    /// Made for the first request, because the certificates that it reads take memory.
    client: OnceCell<Client>,
}

impl TraceCollector for Collector {
    fn post(&self, body: Bytes) -> BoxFuture<'_, Result<Bytes, CollectorError>> {
        self.send(body).boxed()
    }
}

impl Collector {
    async fn send(&self, body: Bytes) -> Result<Bytes, CollectorError> {
        let client = self.client.get_or_try_init(|| async { self.connect() }).await;
        let client = client.map_err(|error| CollectorError::Refused(cause(error)))?;
        let post = client
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/x-protobuf")
            .body(body);
        let answer = post.send().await;
        let answer = answer.map_err(|error| CollectorError::Unavailable(cause(error)))?;
        let status = answer.status();
        let why = format!("the collector has answered {status}");
        match status {
            status if status.is_success() => {
                Ok(http_client::short_body(answer, ANSWER_BYTES_MAX).await.into())
            }
            StatusCode::TOO_MANY_REQUESTS
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT => Err(match http_client::retry_after(answer.headers()) {
                Some(pause) => CollectorError::Throttled(why, pause),
                None => CollectorError::Unavailable(why),
            }),
            _ => Err(CollectorError::Refused(why)),
        }
    }

    fn connect(&self) -> reqwest::Result<Client> {
        let builder = http_client::builder(self.certificates.clone());
        builder.default_headers(self.headers.clone()).build()
    }
}

#[cfg(test)]
mod tests {
    use super::{Variables, decoded, settings};
    use bosun_commands::environment::Environment;
    use bosun_host_testing::SimulatedDisk;

    fn variables(variables: &[(&str, &str)]) -> Vec<(String, String)> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        variables.iter().map(owned).collect()
    }

    #[test]
    fn only_an_address_turns_traces_on() {
        let base = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:4318/x/");
        for (more, expected) in [
            (("", ""), Some("http://c:4318/x/v1/traces")),
            (
                ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://d"),
                Some("https://d/"),
            ),
            (("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "c:4317"), None),
        ] {
            let found = variables(&[base, more]);
            let url = Variables(&found).endpoint().map(String::from);
            assert_eq!(url.as_deref(), expected, "{more:?}");
        }
        let is_on = |found: &[(&str, &str)]| {
            let environment = Environment {
                otel: variables(found),
                ..Environment::default()
            };
            settings(&environment, &SimulatedDisk::new()).is_some()
        };
        assert!(is_on(&[base]));
        for off in [
            &[("OTEL_EXPORTER_OTLP_ENDPOINT", "")][..],
            &[("OTEL_SERVICE_NAME", "x")],
            &[base, ("OTEL_SDK_DISABLED", "True")],
            &[base, ("OTEL_TRACES_EXPORTER", "none")],
        ] {
            assert!(!is_on(off), "{off:?}");
        }
    }

    #[test]
    fn headers_and_attributes_are_lists() {
        let found = variables(&[
            ("OTEL_EXPORTER_OTLP_HEADERS", "api-key = a%20b%2c=,x y=1,none"),
            (
                "OTEL_RESOURCE_ATTRIBUTES",
                "service.name=other,deployment.environment.name=test",
            ),
            ("OTEL_SERVICE_NAME", "shop"),
        ]);
        let headers = Variables(&found).headers();
        assert_eq!(headers.len(), 1);
        assert_eq!(headers["api-key"], "a b,=");
        assert!(!format!("{headers:?}").contains("a b"), "it may be a secret");
        let resource = Variables(&found).resource();
        let [name, environment, version] = resource.as_slice() else {
            panic!("{resource:?}")
        };
        assert_eq!((&*name.0, &*name.1), ("service.name", "shop"));
        assert_eq!(environment.1, "test");
        assert_eq!(version.0, "service.version");
        assert_eq!(decoded("100%, %zz%é"), "100%, %zz%é");
    }

    #[test]
    fn samplers_have_the_names_of_open_telemetry() {
        for (sampler, share, expected) in [
            ("", "0.5", (true, 1.0)),
            ("always_off", "0.5", (false, 0.0)),
            ("parentbased_traceidratio", "0.25", (true, 0.25)),
            ("traceidratio", "", (false, 1.0)),
            ("traceidratio", "2", (false, 1.0)),
            ("jaeger_remote", "", (true, 1.0)),
        ] {
            let found = variables(&[
                ("OTEL_TRACES_SAMPLER", sampler),
                ("OTEL_TRACES_SAMPLER_ARG", share),
            ]);
            let found = Variables(&found).sampler();
            assert_eq!((found.follows_clients, found.share), expected, "{sampler}");
        }
    }
}
