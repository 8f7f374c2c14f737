//! Decides which servers are asked for the images of a registry, and where they may send the node.

use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::str::FromStr;

use url::{Host, Position, Url};

use crate::failure::Failure;
use crate::name::{DOCKER_HUB, ImageName, canonical_registry, is_host};

/// How a node reaches registries. Proxies come from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
#[derive(Clone, Debug, Default)]
pub struct Registries {
    /// Tried in this order. Those for one registry replace those for all. A registry with a mirror is never asked itself.
    pub mirrors: Vec<Mirror>,
    /// Servers that may speak plain HTTP, as `HOST` or `HOST:PORT`. Loopback always may.
    pub insecure: Vec<String>,
    /// PEM files with certificates to trust besides those of the machine.
    pub ca_files: Vec<PathBuf>,
    /// Docker's config.json, or its directory. All pods may use its logins. It need not exist.
    pub docker_config: Option<PathBuf>,
}

/// A server that is asked in place of a registry: `URL` for all registries, or `REGISTRY=URL`. With `none` for the URL, no server is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirror {
    registry: Option<String>,
    url: Option<Url>,
}

impl FromStr for Mirror {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (registry, address) = match text.split_once('=') {
            Some((registry, address)) if is_host(registry) => (Some(canonical_registry(registry)), address),
            _ => (None, text),
        };
        if address == "none" {
            return Ok(Self { registry, url: None });
        }
        let url = Url::parse(address)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https") && url[Position::AfterPath..].is_empty())
            .ok_or("expected a URL such as https://mirror.example, REGISTRY=URL, or none")?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("the URL must not contain a login; use `docker login` for the mirror".to_owned());
        }
        Ok(Self {
            registry,
            url: Some(url),
        })
    }
}

impl fmt::Display for Mirror {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(registry) = &self.registry {
            write!(formatter, "{registry}=")?;
        }
        formatter.write_str(
            self.url
                .as_ref()
                .map_or("none", |url| url.as_str().trim_end_matches('/')),
        )
    }
}

/// A registry or a mirror.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(super) base: Url,
    /// The same with plain HTTP, if that may be tried when TLS fails.
    pub(super) fallback: Option<Url>,
    is_mirror: bool,
    /// Whether it may see a pod's login for the registry. A mirror for all registries would collect the passwords of them all.
    pub(crate) gets_pod_logins: bool,
}

impl Registries {
    /// The servers to ask, in order. Empty if none may be asked.
    pub(crate) fn endpoints(&self, registry: &str) -> Result<Vec<Endpoint>, Failure> {
        for scope in [Some(registry), None] {
            let mut mirrors = self
                .mirrors
                .iter()
                .filter(|mirror| mirror.registry.as_deref() == scope)
                .peekable();
            if mirrors.peek().is_some() {
                let urls = mirrors.filter_map(|mirror| mirror.url.clone());
                return Ok(urls
                    .map(|base| Endpoint {
                        gets_pod_logins: scope.is_some() || canonical_registry(authority(&base)) == registry,
                        base,
                        fallback: None,
                        is_mirror: true,
                    })
                    .collect());
            }
        }
        let host = if registry == DOCKER_HUB {
            "registry-1.docker.io"
        } else {
            registry
        };
        let url = |scheme| {
            Url::parse(&format!("{scheme}://{host}")).map_err(|error| Failure::other(error).within(registry))
        };
        let fallback = Some(url("http")?).filter(|plain| is_loopback(plain) || self.is_insecure(plain));
        Ok(vec![Endpoint {
            base: url("https")?,
            fallback,
            is_mirror: false,
            gets_pod_logins: true,
        }])
    }

    /// Checks a redirect, or the address of a token service. Services on loopback and in plain HTTP often trust all who can reach
    /// them, so a stranger's registry must not send the node there.
    pub(super) fn check_referral(&self, from: &Url, to: &Url) -> Result<(), Failure> {
        let is_allowed = match to.scheme() {
            "http" | "https" if to.origin() == from.origin() || self.is_insecure(to) => true,
            "https" if is_loopback(to) => is_loopback(from),
            scheme => scheme == "https",
        };
        if is_allowed {
            return Ok(());
        }
        Err(Failure::other(format!(
            "{} refers to {}://{target}, which is on loopback or lacks TLS; to allow that, add --insecure-registry {target}",
            authority(from),
            to.scheme(),
            target = authority(to)
        )))
    }

    fn is_insecure(&self, url: &Url) -> bool {
        let with_port = format!(
            "{}:{}",
            url.host_str().unwrap_or_default(),
            url.port_or_known_default().unwrap_or(0)
        );
        self.insecure.iter().any(|listed| {
            listed.eq_ignore_ascii_case(authority(url)) || listed.eq_ignore_ascii_case(&with_port)
        })
    }
}

impl Endpoint {
    /// `HOST` or `HOST:PORT`, as names of images have it.
    pub(crate) fn authority(&self) -> String {
        canonical_registry(authority(&self.base))
    }

    /// What the server calls the repository of this name. The path of a mirror is a prefix of its repositories.
    pub(super) fn repository(&self, name: &ImageName) -> String {
        format!("{}{}", self.split_path().1, name.path)
    }

    /// The address of `manifests/REFERENCE` or `blobs/DIGEST`.
    pub(super) fn url(&self, name: &ImageName, resource: &str) -> Url {
        let mut url = self.base.clone();
        url.set_path(&format!(
            "{}/v2/{}/{resource}",
            self.split_path().0,
            self.repository(name)
        ));
        if self.is_mirror {
            // Tells a mirror of several registries which one is meant. Source: containerd.
            url.query_pairs_mut().append_pair("ns", &name.registry);
        }
        url
    }

    /// The parts of the path before and after `/v2/`. If it has no `/v2/`, all of it comes after.
    fn split_path(&self) -> (String, String) {
        let path = format!("{}/", self.base.path().trim_end_matches('/'));
        let (before, after) = path.split_once("/v2/").unwrap_or(("", &path[1..]));
        (before.to_owned(), after.to_owned())
    }
}

/// The part of a URL that messages show. The rest can contain a signature.
pub(super) fn authority(url: &Url) -> &str {
    &url[Position::BeforeHost..Position::AfterPort]
}

pub(super) fn is_loopback(url: &Url) -> bool {
    let address = match url.host() {
        Some(Host::Ipv4(address)) => IpAddr::from(address),
        Some(Host::Ipv6(address)) => address.to_canonical(),
        Some(Host::Domain(name)) => return name.trim_end_matches('.') == "localhost",
        None => return false,
    };
    address.is_loopback() || address.is_unspecified()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn registries(mirrors: &str) -> Registries {
        Registries {
            mirrors: mirrors
                .split_whitespace()
                .map(|text| text.parse().unwrap())
                .collect(),
            insecure: vec!["plain.example:5000".to_owned()],
            ..Registries::default()
        }
    }

    #[test]
    fn mirrors_replace_the_registry() {
        for (mirrors, name, expected) in [
            ("", "app", "https://registry-1.docker.io/v2/library/app/x"),
            ("none", "app", ""),
            ("none", "localhost:1/app", ""),
            (
                "http://m https://n/",
                "a.b/c",
                "http://m/v2/c/x?ns=a.b https://n/v2/c/x?ns=a.b",
            ),
            (
                "http://m a.b=http://n/cache",
                "a.b/c",
                "http://n/v2/cache/c/x?ns=a.b",
            ),
            ("http://m/api/v2", "a.b/c", "http://m/api/v2/c/x?ns=a.b"),
            ("index.docker.io=none", "app", ""),
            ("docker.io=http://m", "a.b/c", "https://a.b/v2/c/x"),
        ] {
            let name: ImageName = name.parse().unwrap();
            let endpoints = registries(mirrors).endpoints(&name.registry).unwrap();
            let urls: Vec<_> = endpoints
                .iter()
                .map(|endpoint| endpoint.url(&name, "x").to_string())
                .collect();
            assert_eq!(urls.join(" "), expected);
        }
    }

    #[test]
    fn a_mirror_is_written_as_it_is_read() {
        for text in ["none", "http://127.0.0.1:5000", "a.b:1=https://m/path"] {
            assert_eq!(text.parse::<Mirror>().unwrap().to_string(), text);
        }
        for text in [
            "",
            "mirror.example:5000",
            "ftp://m",
            "https://u:p@m",
            "https://m?a=b",
            "=https://m",
        ] {
            assert!(text.parse::<Mirror>().is_err(), "{text}");
        }
    }

    #[test]
    fn plain_http_is_only_for_loopback_and_listed_servers() {
        let registries = registries("");
        let falls_back = |registry| registries.endpoints(registry).unwrap()[0].fallback.is_some();
        assert!(falls_back("localhost:1") && falls_back("[::1]:1") && falls_back("plain.example:5000"));
        assert!(!falls_back("plain.example") && !falls_back("localhost.example"));
        for (from, to, expected) in [
            ("https://a.example", "https://b.example", true),
            ("https://a.example", "http://plain.example:5000", true),
            ("http://a.example", "http://a.example/token", true),
            ("http://localhost:1", "https://127.0.0.1:2", true),
            ("http://localhost:1", "http://127.0.0.1:2", false),
            ("https://a.example", "http://a.example", false),
            ("http://localhost:1", "http://a.example", false),
            ("https://a.example", "https://127.1", false),
            ("https://a.example", "https://[::ffff:127.0.0.1]", false),
            ("https://a.example", "file:///a", false),
        ] {
            let verdict = registries.check_referral(&from.parse().unwrap(), &to.parse().unwrap());
            assert_eq!(verdict.is_ok(), expected, "{from} {to}");
        }
    }
}
