//! The client against registries on loopback that misbehave.

use std::time::Duration;

use bosun_images_testing::{HttpRequest, Layer, Registry, Reply, TestImage, digest};
use serde_json::json;

use super::{Clients, Download, Registries, Repository};
use crate::failure::Failure;
use crate::interface::Credential;
use crate::name::ImageName;

fn image() -> TestImage {
    TestImage::new().layer(Layer::new().file("a", 0o644, "content"))
}

fn registry() -> Registry {
    let registry = Registry::start();
    registry.push("app", &image());
    registry
}

fn is_layer(request: &HttpRequest) -> bool {
    request.path.ends_with(&digest(&image().blobs()[0]))
}

/// Downloads the image with the login `USER:secret`.
async fn pull_with(registries: &Registries, name: &str, user: &str) -> Result<(), Failure> {
    let name: ImageName = name.parse().unwrap();
    let login = Credential {
        server: String::new(),
        username: user.to_owned(),
        password: "secret".to_owned(),
        secret_uid: None,
    };
    let (clients, endpoints) = (
        Clients::new(&registries.ca_files)?,
        registries.endpoints(&name.registry)?,
    );
    let mut repository = Repository::new(&clients, registries, &endpoints[0], &name, Some(&login));
    let blob = repository.contents().await?.1.layers.remove(0).blob;
    let mut download = Download::start(repository, blob.digest.unwrap(), blob.size).await?;
    let mut bytes = Vec::new();
    while let Some(chunk) = download.next().await? {
        bytes.extend(chunk);
    }
    assert_eq!(bytes, image().blobs()[0]);
    Ok(())
}

async fn pull(registry: &Registry) -> Result<(), Failure> {
    pull_with(
        &Registries::default(),
        &format!("{}/app", registry.address()),
        "ann",
    )
    .await
}

#[track_caller]
fn assert_fails(result: Result<(), Failure>, expected: &str) {
    let message = result.unwrap_err().message;
    assert!(message.contains(expected), "{message}");
}

#[tokio::test]
async fn a_token_is_fetched_and_renewed() {
    for (user, expired) in [("ann", 401), ("ann", 403), ("<token>", 400)] {
        let (registry, mut issued) = (registry(), 0);
        registry.intercept(move |request, usual| match request.headers.get("authorization") {
            login if request.path == "/token" => {
                issued += 1;
                if user == "ann" {
                    assert_eq!(login.unwrap(), "Basic YW5uOnNlY3JldA==");
                    return Reply::new(200, json!({"token": issued.to_string()}).to_string());
                }
                assert!(
                    request
                        .body
                        .ends_with("scope=repository%3Aapp%3Apull&refresh_token=secret")
                );
                Reply::new(200, json!({"access_token": issued.to_string()}).to_string())
            }
            None => Reply::new(401, "").header("www-authenticate", r#"Bearer realm="/token""#),
            Some(token) if is_layer(request) && token != "Bearer 2" => Reply::new(expired, ""),
            Some(_) => usual,
        });
        pull_with(
            &Registries::default(),
            &format!("{}/app", registry.address()),
            user,
        )
        .await
        .unwrap();
        assert_eq!(registry.requests().len(), 7);
    }
}

#[tokio::test]
async fn the_target_of_a_redirect_gets_no_login() {
    let (front, storage) = (registry(), registry());
    front.require_login("app", "ann", "secret");
    let url = storage.url();
    front.intercept(move |request, usual| {
        let location = format!("{url}{}?signature=1", request.path);
        if is_layer(request) {
            Reply::new(307, "").header("location", &location)
        } else {
            usual
        }
    });
    assert_fails(pull(&front).await, "add --insecure-registry");
    assert!(storage.requests().is_empty());
    let registries = Registries {
        insecure: vec![storage.address()],
        ..Registries::default()
    };
    let name = format!("{}/app", front.address());
    let pull = || pull_with(&registries, &name, "ann");
    pull().await.unwrap();
    storage.require_login("app", "ann", "secret");
    assert_fails(pull().await, &format!("{} answered 401", storage.address()));
    storage.intercept(
        |request, _| match request.headers.get("authorization").map(String::as_str) {
            None if request.path == "/token" => Reply::new(200, r#"{"token": "anonymous"}"#),
            Some("Bearer anonymous") => Reply::new(200, image().blobs()[0].clone()),
            _ => Reply::new(401, "").header("www-authenticate", r#"Bearer realm="/token""#),
        },
    );
    pull().await.unwrap();
}

#[tokio::test]
async fn a_bad_answer_has_a_clear_reason() {
    let limited = |seconds| {
        Reply::new(429, r#"{"errors": [{"message": "slow\ndown"}]}"#).header("retry-after", seconds)
    };
    let layer = digest(&image().blobs()[0]);
    let without_length = |size| Reply::new(200, vec![0; size]).header("content-length", "");
    for (path, reply, requests, expected) in [
        (
            "latest",
            limited("0"),
            4,
            "answered 429 Too Many Requests (slow down)",
        ),
        ("latest", limited("3600"), 1, "asks to wait 3600 s"),
        ("latest", Reply::new(404, ""), 1, "check the name and the tag"),
        (
            "latest",
            Reply::new(200, "<html>"),
            1,
            "the manifest is not valid",
        ),
        ("latest", without_length(5 << 20), 1, "more than 4 MiB"),
        (
            "latest",
            Reply::new(302, "").header("location", "latest"),
            11,
            "redirects more than 10 times",
        ),
        (
            "blobs",
            Reply::new(200, "{}"),
            2,
            "sent a document with a wrong digest",
        ),
        (&layer, Reply::new(200, "short"), 3, "wrong size"),
        (&layer, without_length(1), 3, "wrong size"),
        (&layer, without_length(9000), 3, "wrong size"),
        (
            &layer,
            Reply::new(200, image().blobs()[0].clone()).broken_after(9),
            4,
            "broke",
        ),
    ] {
        let (registry, path) = (registry(), path.to_owned());
        registry.intercept(move |request, usual| {
            if request.path.contains(&path) {
                reply.clone()
            } else {
                usual
            }
        });
        assert_fails(pull(&registry).await, expected);
        assert_eq!(registry.requests().len(), requests, "{expected}");
    }
}

#[tokio::test]
async fn a_broken_download_is_resumed_with_and_without_ranges() {
    let registry = registry();
    registry.intercept(
        |request, usual| match request.headers.get("range").map(String::as_str) {
            None if is_layer(request) => usual.broken_after(10),
            Some("bytes=10-") => usual.broken_after(20),
            Some("bytes=20-") => Reply::new(206, &image().blobs()[0][20..]),
            _ => usual,
        },
    );
    pull(&registry).await.unwrap();
    assert_eq!(registry.requests().len(), 5);
}

#[tokio::test]
async fn a_registry_that_hangs_times_out() {
    let registry = registry();
    registry.hold_layers();
    // No byte of the layer arrives, so the download is not resumed.
    registry.intercept(|request, usual| {
        if is_layer(request) {
            usual.broken_after(1)
        } else {
            usual
        }
    });
    let hurry = async {
        while registry.requests().len() < 3 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        tokio::time::pause();
    };
    assert_fails(
        tokio::join!(pull(&registry), hurry).0,
        "has not answered for 60 s",
    );
}

#[tokio::test]
async fn an_index_and_a_name_with_a_digest_are_verified() {
    let registry = registry();
    let manifest = registry.push("app:inner", &image());
    let index = registry.push_manifest(
        "app",
        &json!({"schemaVersion": 2, "manifests": [{"digest": manifest, "size": 1}]}),
    );
    let name = format!("{}/app:ignored@{index}", registry.address());
    pull_with(&Registries::default(), &name, "").await.unwrap();
    for swapped in [index, manifest] {
        let other = Reply::new(200, format!("{} ", image().manifest()));
        registry.intercept(move |request, usual| {
            if request.path.ends_with(&swapped) {
                other.clone()
            } else {
                usual
            }
        });
        assert_fails(pull_with(&Registries::default(), &name, "").await, "wrong digest");
    }
}

#[tokio::test]
async fn a_private_certificate_has_to_be_named() {
    let (registry, certificate) = Registry::start_with_tls();
    registry.push("app", &image());
    assert_fails(pull(&registry).await, "--registry-ca");
    let file = tempfile::NamedTempFile::new().unwrap();
    let registries = Registries {
        ca_files: vec![file.path().to_owned()],
        ..Registries::default()
    };
    let name = format!("{}/app", registry.address());
    assert_fails(pull_with(&registries, &name, "").await, "no certificate");
    std::fs::write(file.path(), certificate).unwrap();
    pull_with(&registries, &name, "").await.unwrap();
}

#[tokio::test]
async fn a_denial_counts_without_a_login_and_with_a_valid_token() {
    for status in [401, 403] {
        let registry = registry();
        registry.intercept(move |_, _| Reply::new(status, ""));
        let name: ImageName = format!("{}/app", registry.address()).parse().unwrap();
        let registries = Registries::default();
        let clients = Clients::new(&registries.ca_files).unwrap();
        let endpoints = registries.endpoints(&name.registry).unwrap();
        let mut anonymous = Repository::new(&clients, &registries, &endpoints[0], &name, None);
        assert!(anonymous.contents().await.is_err_and(|failure| failure.is_absent));

        registry.intercept(move |_, _| {
            Reply::new(status, "").header("www-authenticate", r#"Bearer error="insufficient_scope""#)
        });
        assert!(pull(&registry).await.unwrap_err().is_absent);
    }
}

#[tokio::test]
async fn only_a_denied_manifest_means_that_the_image_is_absent() {
    for (path, status, expected) in [
        ("manifests", 401, false),
        ("manifests", 403, false),
        ("manifests", 404, true),
        ("manifests", 400, false),
        ("manifests", 408, false),
        ("manifests", 429, false),
        ("manifests", 503, false),
        ("blobs", 404, false),
    ] {
        let registry = registry();
        registry.intercept(move |request, usual| {
            if request.path.contains(path) {
                Reply::new(status, "").header("retry-after", "3600")
            } else {
                usual
            }
        });
        assert_eq!(
            pull(&registry).await.unwrap_err().is_absent,
            expected,
            "{path} {status}"
        );
    }
}
