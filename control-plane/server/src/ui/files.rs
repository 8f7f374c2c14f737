//! The files of the page, which are a part of the program. They contain no secrets, so everybody may read them.

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, StatusCode, header};

/// The folder of the files in addresses.
const FOLDER: &str = "/ui/";
/// What a browser shows at the address of the folder.
const PAGE: &str = "index.html";
/// Nothing from elsewhere is loaded, no script in the text of the page runs, scripts cannot turn text into elements, and no other site
/// can show the page in a frame.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'none'; \
                              base-uri 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'";

/// A file by its name.
struct File(&'static str, &'static [u8]);

macro_rules! files {
    ($($name:literal)*) => { &[$(File($name, include_bytes!(concat!("page/", $name)))),*] };
}

const FILES: &[File] = files!(
    "actions.js" "api.js" "attention.js" "changes.js" "charts.js" "claims.js" "cron.js" "cronjob.js" "custom.js" "deployments.js" "dom.js" "drain.js"
    "events.js" "exec.js" "format.js" "grid.js" "history.js" "icon.svg" "index.html" "jobs.js" "keys.js" "live.js" "load.js" "log.js" "loss.js" "main.js"
    "manifest.js" "namespace.js" "night.js" "nodes.js" "one.js" "overview.js" "parts.js" "pipeline.js" "pods.js" "problems.js" "queue.js"
    "replicasets.js" "resources.js" "retry.js"
    "revisions.js" "rights.js" "runs.js" "screen.js" "services.js" "sets.js" "shell.js" "state.js" "steps.js" "style.css"
    "terminal.js" "timeline.js" "yaml.js"
);

/// Whether this is the address of the page itself. Other sites may link to it.
pub(crate) fn is_page(path: &str) -> bool {
    path == FOLDER || path == FOLDER.trim_end_matches('/')
}

/// Whether this is the address of a file.
pub(crate) fn is_file(path: &str) -> bool {
    find(path).is_some()
}

fn find(path: &str) -> Option<&'static File> {
    let name = if is_page(path) {
        PAGE
    } else {
        path.strip_prefix(FOLDER)?
    };
    FILES.iter().find(|File(known, _)| *known == name)
}

/// The file at this address, or `None` if there is none. A browser that has the same file already gets only the answer that it has.
pub(crate) fn respond(path: &str, headers: &HeaderMap) -> Option<Response> {
    let File(name, content) = find(path)?;
    let tag = format!("\"{:08x}\"", crc32fast::hash(content));
    let is_known = headers
        .get(header::IF_NONE_MATCH)
        .is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let mut response = Response::new(Body::empty());
    if is_known {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    } else {
        *response.body_mut() = Body::from(Bytes::from_static(content));
    }
    let answered = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_TYPE, content_type(name)),
        (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
        // Browsers ask each time whether the file has changed, because a new version of Bosun brings other files.
        (header::CACHE_CONTROL, "no-cache"),
    ] {
        answered.insert(name, HeaderValue::from_static(value));
    }
    let tag = HeaderValue::try_from(tag).expect("digits are ASCII");
    answered.insert(header::ETAG, tag);
    Some(response)
}

fn content_type(name: &str) -> &'static str {
    match name.rsplit_once('.') {
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "text/html; charset=utf-8",
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use bosun_host::Host;

    use super::*;

    #[test]
    fn all_files_of_the_folder_are_served() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/ui/page");
        let names = Host::system().disk.list(&folder).unwrap();
        let known: Vec<&str> = FILES.iter().map(|File(name, _)| *name).collect();
        assert_eq!(names, known);
    }

    #[test]
    fn only_files_have_addresses() {
        for (path, expected) in [
            ("/ui", Some("text/html; charset=utf-8")),
            ("/ui/", Some("text/html; charset=utf-8")),
            ("/ui/main.js", Some("text/javascript; charset=utf-8")),
            ("/ui/style.css", Some("text/css; charset=utf-8")),
            ("/ui/main.js/", None),
            ("/ui/../keyring", None),
            ("/ui/session", None),
            ("/main.js", None),
            ("/uimain.js", None),
        ] {
            let response = respond(path, &HeaderMap::new());
            let found = response
                .as_ref()
                .map(|response| &response.headers()[header::CONTENT_TYPE]);
            assert_eq!(
                found.map(HeaderValue::as_bytes),
                expected.map(str::as_bytes),
                "{path}"
            );
            assert_eq!(is_file(path), expected.is_some(), "{path}");
        }
    }

    #[test]
    fn a_browser_that_has_a_file_does_not_get_it_again() {
        let mut headers = HeaderMap::new();
        let first = respond("/ui/", &headers).unwrap();
        assert_eq!(first.status(), StatusCode::OK);
        headers.insert(header::IF_NONE_MATCH, first.headers()[header::ETAG].clone());
        assert_eq!(
            respond("/ui/", &headers).unwrap().status(),
            StatusCode::NOT_MODIFIED
        );
        assert_eq!(respond("/ui/main.js", &headers).unwrap().status(), StatusCode::OK);
    }
}
