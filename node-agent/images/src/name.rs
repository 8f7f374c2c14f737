//! Parses names of images: `HOST:PORT/PATH:TAG@DIGEST`. Everything but the path is optional.

use std::fmt;
use std::str::FromStr;

/// The registry of names without one.
pub(crate) const DOCKER_HUB: &str = "docker.io";
/// The longest name without tag and digest, in bytes. Source: Docker and containerd.
const NAME_BYTES_MAX: usize = 255;
/// The longest tag, in bytes.
const TAG_BYTES_MAX: usize = 128;

/// The name with all defaults: `docker.io/library/app:latest` for `app`. The error is a sentence for users.
pub fn full_name(name: &str) -> Result<String, String> {
    Ok(name.parse::<ImageName>()?.to_string())
}

/// A valid name with all defaults. Its parts are safe in URLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ImageName {
    /// `HOST` or `HOST:PORT`.
    pub(crate) registry: String,
    /// The repository in that registry.
    pub(crate) path: String,
    /// The digest if the name has one, and else the tag.
    pub(crate) reference: String,
}

impl ImageName {
    pub(crate) fn has_digest(&self) -> bool {
        self.reference.contains(':')
    }

    /// The name of another image in the same repository.
    pub(crate) fn with_reference(&self, reference: &impl fmt::Display) -> Self {
        Self {
            reference: reference.to_string(),
            ..self.clone()
        }
    }
}

impl FromStr for ImageName {
    type Err = String;

    fn from_str(image: &str) -> Result<Self, String> {
        let wrong = |problem: &str| Err(format!("{image:?} is not a valid image name: {problem}"));
        if image.is_empty() {
            return Err("missing; set one, such as busybox:1.37".to_owned());
        }
        let (rest, digest) = match image.split_once('@') {
            Some((rest, digest)) => (rest, Some(digest)),
            None => (image, None),
        };
        if digest.is_some_and(|digest| !is_digest(digest)) {
            return wrong("'@' must be followed by a digest, such as sha256:0a1b...");
        }
        let last = rest.rfind('/').map_or(0, |slash| slash + 1);
        let (name, tag) = match rest[last..].split_once(':') {
            Some((_, tag)) => (&rest[..rest.len() - tag.len() - 1], Some(tag)),
            None => (rest, None),
        };
        if tag.is_some_and(|tag| !is_tag(tag)) {
            return wrong(
                "a tag consists of letters, digits, '_', '.' and '-', and does not start with '.' or '-'",
            );
        }
        let (host, path) = split(name);
        if host.is_some_and(|host| !is_host(host)) {
            return wrong("the registry has to be HOST or HOST:PORT");
        }
        if name.len() > NAME_BYTES_MAX || !path.split('/').all(is_component) {
            return wrong(
                "use lower-case letters and digits, with single separators ('.', '_', '-') between them",
            );
        }
        let registry = canonical_registry(host.unwrap_or(DOCKER_HUB));
        let is_official = registry == DOCKER_HUB && !path.contains('/');
        Ok(Self {
            registry,
            path: if is_official {
                format!("library/{path}")
            } else {
                path.to_owned()
            },
            reference: digest.or(tag).unwrap_or("latest").to_owned(),
        })
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.has_digest() { '@' } else { ':' };
        write!(
            formatter,
            "{}/{}{separator}{}",
            self.registry, self.path, self.reference
        )
    }
}

/// One spelling for each registry.
pub(crate) fn canonical_registry(host: &str) -> String {
    let host = host.to_ascii_lowercase();
    match host.as_str() {
        "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        _ => host,
    }
}

/// The first part of a name is a host if it contains a dot or a colon, or is `localhost`.
fn split(name: &str) -> (Option<&str>, &str) {
    match name.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (Some(host), path),
        _ => (None, name),
    }
}

fn is_digest(digest: &str) -> bool {
    digest.split_once(':').is_some_and(|(algorithm, hash)| {
        !algorithm.is_empty()
            && algorithm
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"+._-".contains(&byte))
            && hash.len() >= 32
            && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

fn is_tag(tag: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    tag.len() <= TAG_BYTES_MAX
        && tag.bytes().next().is_some_and(word)
        && tag.bytes().all(|byte| word(byte) || byte == b'.' || byte == b'-')
}

pub(crate) fn is_host(host: &str) -> bool {
    let (name, port) = match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, port),
        _ => (host, "0"),
    };
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b".-[]:".contains(&byte);
    !name.is_empty() && name.bytes().all(fits) && port.parse::<u16>().is_ok()
}

/// Words of lower-case letters and digits, separated by one '.', one or two '_', or any number of '-'.
fn is_component(component: &str) -> bool {
    let word = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let separators = component.split(|letter: char| letter.is_ascii() && word(letter as u8));
    let bytes = component.as_bytes();
    bytes.first().copied().is_some_and(word)
        && bytes.last().copied().is_some_and(word)
        && separators.into_iter().all(|separator| {
            matches!(separator, "" | "." | "_" | "__") || separator.bytes().all(|byte| byte == b'-')
        })
}

#[cfg(test)]
mod tests {
    use super::full_name;

    #[test]
    fn names_are_valid_if_engines_accept_them() {
        let digest = "sha256:".to_owned() + &"0a".repeat(32);
        for good in [
            "busybox",
            "busybox:1.37",
            "library/a__b:T_1",
            "localhost:5000/a/b-c--d",
            "registry.example.org/a",
            "[::1]:5000/a",
            &format!("a@{digest}"),
            &format!("a:1@{digest}"),
        ] {
            assert!(full_name(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "Busybox",
            "a b",
            "a:",
            "a:-1",
            "/a",
            "a/",
            "a//b",
            "a..b",
            "a___b",
            "-a",
            "a@sha256:1",
            "a.b:x/c",
            "http://a.b/c",
        ] {
            assert!(full_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn defaults_are_filled_in() {
        let digest = format!("sha256:{}", "0a".repeat(32));
        for (short, full) in [
            ("app", "docker.io/library/app:latest"),
            ("team/app:1", "docker.io/team/app:1"),
            ("index.docker.io/app", "docker.io/library/app:latest"),
            ("localhost/app", "localhost/app:latest"),
            ("localhost:5000", "docker.io/library/localhost:5000"),
            ("A.example:5000/app", "a.example:5000/app:latest"),
            (
                &format!("a.example/app:1@{digest}"),
                &format!("a.example/app@{digest}"),
            ),
        ] {
            assert_eq!(full_name(short).unwrap(), full);
        }
    }
}
