//! A pod gets a private image only with its own login, whatever the node has already.

use std::fs;

use bosun_images::PullPolicy::{self, Always, IfMissing, Never};
use bosun_images::{Credential, ImageError, Request};

use crate::rig::{Rig, assert_fails, image, request};

fn with(passwords: &[&str], name: &str, policy: PullPolicy) -> Request {
    let login = |password: &&str| Credential {
        server: "docker.io".to_owned(),
        username: "u".to_owned(),
        password: (*password).to_owned(),
        secret_uid: None,
    };
    Request {
        credentials: passwords.iter().map(login).collect(),
        ..request(name, policy)
    }
}

fn rig() -> Rig {
    let mut rig = Rig::new();
    let mirror = format!("docker.io={}", rig.registry.url());
    rig.restart(|settings| settings.registries.mirrors.push(mirror.parse().unwrap()));
    rig.registry.push("red/app", &image(&["secret"]));
    rig.registry.require_login("red/app", "u", "red");
    rig
}

#[tokio::test]
async fn a_stored_image_needs_the_login() {
    let rig = rig();
    let (own, other) = tokio::join!(
        rig.ask(with(&["wrong", "red"], "red/app", IfMissing)),
        rig.get("red/app", IfMissing)
    );
    assert_fails(other, "add a login to imagePullSecrets");
    for name in ["red/app", &own.unwrap().id] {
        assert_eq!(
            rig.ask(with(&["wrong"], name, Never)).await,
            Err(ImageError::NotPresent)
        );
        for policy in [IfMissing, Always] {
            let refused = rig.ask(with(&["wrong"], name, policy)).await;
            assert!(
                matches!(
                    refused,
                    Err(ImageError::Pull {
                        is_on_node: false,
                        ..
                    })
                ),
                "{refused:?}"
            );
        }
    }
    rig.registry.require_login("red/app", "u", "rotated");
    rig.ask(with(&["rotated"], "red/app", IfMissing)).await.unwrap();
    rig.ask(with(&["red"], "red/app", Never)).await.unwrap();
    assert_eq!(rig.downloads(&image(&["secret"]).blobs()[0]), 1);
    assert_eq!(rig.shell("grep -r rotated store || true"), "");
}

#[tokio::test]
async fn a_mirror_for_all_registries_gets_no_login_of_a_pod() {
    let rig = rig();
    let refused = rig.ask(with(&["red"], "other.invalid/red/app", IfMissing)).await;
    assert_fails(refused, "add --registry-mirror other.invalid=URL");
}

#[tokio::test]
async fn knowing_the_digests_is_not_enough() {
    let (rig, secret, decoy) = (rig(), image(&["secret"]), image(&["decoy"]));
    rig.ask(with(&["red"], "red/app", IfMissing)).await.unwrap();
    rig.registry.push("blue/app", &decoy);
    rig.registry.push_blob("blue/app", &secret.config());
    let digest = rig.registry.push_manifest("blue/app", &secret.manifest());
    assert_fails(rig.get(&format!("blue/app@{digest}"), IfMissing).await, "404");
    let mut forged = decoy.manifest();
    forged["config"] = secret.manifest()["config"].take();
    rig.registry.push_manifest("blue/app", &forged);
    assert_fails(rig.get("blue/app", IfMissing).await, "wrong digest");

    fs::write(rig.path("config.json"), secret.config()).unwrap();
    fs::write(rig.path("forged.tar"), decoy.docker_archive("app")).unwrap();
    rig.shell("tar -rf forged.tar config.json");
    rig.store.set_archive("", "app", Some(rig.path("forged.tar")));
    assert_fails(rig.get("app", IfMissing).await, "wrong digest");

    // A team that has the content shares the stored layer.
    rig.registry.push("blue/app", &secret);
    rig.get("blue/app", IfMissing).await.unwrap();
    assert_eq!(rig.count("layers"), 1);
}

#[tokio::test]
async fn the_login_of_a_credential_helper_is_for_all_pods() {
    let rig = rig();
    rig.registry.push("public/app", &image(&["a"]));
    fs::write(rig.path("config.json"), r#"{"credsStore": "test"}"#).unwrap();
    assert!(
        rig.shell("$PROGRAM store $MIRROR red/app")
            .contains("docker-credential-test failed")
    );
    assert!(rig.shell("$PROGRAM store $MIRROR public/app").starts_with('/'));
    fs::write(
        rig.path("helper"),
        "#!/bin/sh\ncat >\"$1\"; echo '{\"Username\": \"u\", \"Secret\": \"red\"}'",
    )
    .unwrap();
    rig.shell("install helper docker-credential-test; PATH=$PWD:$PATH $PROGRAM store $MIRROR red/app");
    assert_eq!(rig.shell("cat get"), rig.registry.address());
    rig.get("red/app", Never).await.unwrap();
}

#[tokio::test]
async fn a_secret_keeps_its_images_when_its_login_is_renewed() {
    let rig = rig();
    let ask = |secret: &str, password, policy| {
        let mut request = with(&[password], "red/app", policy);
        request.credentials[0].secret_uid = Some(secret.to_owned());
        rig.ask(request)
    };
    ask("first", "red", IfMissing).await.unwrap();
    for (secret, password, expected) in [
        ("first", "renewed", true),
        ("copy", "renewed", false),
        ("copy", "red", true),
        ("copy", "renewed", true),
        ("stranger", "renewed", false),
    ] {
        assert_eq!(
            ask(secret, password, Never).await.is_ok(),
            expected,
            "{secret} {password}"
        );
    }
    assert_fails(ask("first", "renewed", Always).await, "401");
}

#[test]
fn a_refusal_says_why_the_node_has_no_login() {
    let rig = rig();
    let pull = || rig.shell("PATH=$PWD:$PATH $PROGRAM store $MIRROR red/app");
    assert!(pull().ends_with("no login for this registry in config.json"));
    fs::write(rig.path("config.json"), r#"{"credsStore": "test"}"#).unwrap();
    for (script, is_shown) in [
        ("echo words; exit 1", true),
        ("echo words >&2; exit 1", true),
        ("yes words | head -c 200000 >&2; exit 1", true),
        ("echo words", false),
        (r#"echo '{"Secret": "words'; exit 1"#, false),
    ] {
        fs::write(rig.path("helper"), format!("#!/bin/sh\n{script}")).unwrap();
        rig.shell("install helper docker-credential-test");
        assert_eq!(pull().contains("words"), is_shown, "{script}");
    }
}
