//! Names of images, as pods have them: `HOST:PORT/PATH:TAG@DIGEST`. The image store has their grammar.

/// Checks whether it is a valid name. The error is a sentence for users.
pub(super) fn check(image: &str) -> Result<(), String> {
    bosun_runtime::images::full_name(image).map(drop)
}

/// The registry and path of an image. Uses the default registry if the name has none.
pub(super) fn registry_and_path(image: &str) -> (&str, &str) {
    let name = image.split_once('@').map_or(image, |(name, _)| name);
    let last = name.rfind('/').map_or(0, |slash| slash + 1);
    let name = name[last..].find(':').map_or(name, |colon| &name[..last + colon]);
    let (host, path) = split(name);
    (host.unwrap_or("docker.io"), path)
}

/// The first part of a name is a host if it contains a dot or a colon, or is `localhost`.
fn split(name: &str) -> (Option<&str>, &str) {
    match name.split_once('/') {
        Some((host, path)) if host.contains(['.', ':']) || host == "localhost" => (Some(host), path),
        _ => (None, name),
    }
}
