//! Images from archives, and from a Docker that the test plays.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use bosun_images::PullPolicy::{Always, IfMissing, Never};
use bosun_images::{ImageError, Request};
use bosun_images_testing::{Registry, Reply, TestImage, digest, gzip};
use serde_json::json;
use tokio::net::{TcpStream, UnixListener};

use crate::rig::{Rig, assert_fails, image, request};

#[tokio::test]
async fn an_archive_is_only_for_its_namespace() {
    let rig = Rig::new();
    let red = |policy| {
        rig.ask(Request {
            namespace: "red".to_owned(),
            ..request("app:latest", policy)
        })
    };
    for (name, bytes) in [
        ("b", image(&["a", "b"]).docker_archive("app")),
        ("c", image(&["a", "c"]).oci_archive("renamed")),
        ("d", gzip(&image(&["a", "d"]).docker_archive("app"))),
    ] {
        fs::write(rig.path(name), bytes).unwrap();
        rig.store.set_archive("red", "app", Some(rig.path(name)));
        rig.mount(&red(Never).await.unwrap());
        assert_eq!(rig.shell("cat merged/*"), format!("a{name}"));
        assert_eq!(red(Always).await.unwrap().pulled_in, None);
    }
    assert_eq!(rig.get("app", Never).await, Err(ImageError::NotPresent));
    rig.store.set_archive("red", "app", None);
    assert_eq!(red(Never).await, Err(ImageError::NotPresent));
    assert_eq!((rig.registry.requests().len(), rig.count("scratch")), (0, 0));
}

fn put_into(docker: &Registry, image: TestImage, repo_digests: Vec<String>) {
    let id = digest(&image.config());
    docker.intercept(move |request, missing| match request.path.as_str() {
        "/images/docker.io/library/app:latest/json" => {
            Reply::new(200, json!({"Id": id, "RepoDigests": repo_digests}).to_string())
        }
        path if path == format!("/images/{id}/get") => Reply::new(200, image.docker_archive("")),
        _ => missing,
    });
}

#[tokio::test]
async fn docker_is_asked_first_and_only_its_builds_beat_always() {
    let (mut rig, docker) = (Rig::new(), Registry::start());
    let (socket, address) = (rig.path("docker.sock"), docker.address());
    rig.restart(|settings| settings.local_docker = Some(socket.clone()));
    rig.registry.push("library/app", &image(&["stranger"]));
    let public = rig.get("app", Always).await.unwrap();

    let listener = Arc::new(UnixListener::bind(socket).unwrap());
    let accepting = listener.clone();
    let relay = tokio::spawn(async move {
        while let Ok((mut client, _)) = accepting.accept().await {
            drop(
                tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(&address).await.unwrap())
                    .await,
            );
        }
    });
    assert_fails(rig.get("other", Always).await, "404");
    put_into(
        &docker,
        image(&["pulled"]),
        vec![format!("app@{}", digest(b"old"))],
    );
    assert_ne!(rig.get("app", IfMissing).await.unwrap().id, public.id);
    assert_eq!(rig.get("app", Always).await.unwrap().id, public.id);
    let asked = rig.registry.requests();
    for (version, is_new) in [("1", true), ("2", true), ("1", false)] {
        put_into(&docker, image(&[version]), Vec::new());
        let found = rig.get("app", Always).await.unwrap();
        rig.mount(&found);
        assert_eq!(
            (rig.shell("ls merged").as_str(), found.pulled_in.is_some()),
            (version, is_new)
        );
    }

    relay.abort();
    let hang = async {
        let connection = listener.accept().await;
        tokio::time::pause();
        tokio::time::advance(Duration::from_secs(4)).await;
        tokio::time::resume();
        connection
    };
    let found = tokio::join!(rig.get("app", Always), hang).0.unwrap();
    assert_eq!(found.id, digest(&image(&["1"]).config()));
    assert_eq!(rig.registry.requests(), asked);
    let stopped = rig.path("absent.sock");
    rig.restart(|settings| settings.local_docker = Some(stopped.clone()));
    assert_eq!(rig.get("app", Always).await.unwrap().id, found.id);
    rig.restart(|settings| settings.local_docker = None);
    assert_eq!(rig.get("app", Never).await.unwrap().id, public.id);
}
