//! `bosun apply -k` with a server, and with the programs that it runs for what it cannot build itself.

use crate::cluster::Cluster;
use crate::program::Program;

#[test]
fn a_generated_secret_is_applied_once_and_deleted() {
    let cluster = Cluster::of_server_alone();
    // Kustomize breaks long values in base64 into lines.
    let generator = format!("secretGenerator: [{{name: s, literals: [a={}]}}]", "a".repeat(60));
    cluster.place.file("kustomization.yaml", generator);
    let folder = cluster.place.path("");
    for (verb, expected) in [
        ("apply", "created"),
        ("apply", "unchanged"),
        ("delete", "deleted"),
    ] {
        let answer = cluster.ok(&format!("{verb} -k {}", folder.display()));
        assert!(answer.contains(expected), "{answer}");
    }
}

#[test]
fn an_installed_kustomize_builds_what_bosun_cannot() {
    let cluster = Cluster::of_server_alone();
    let place = &cluster.place;
    place.file("kustomization.yaml", "replacements: []\n");
    let apply = || {
        let mut command = place.command(env!("CARGO_BIN_EXE_bosun"), "apply -k .");
        command.current_dir(place.path(""));
        command
            .env("BOSUN_SERVER", cluster.address())
            .env("PATH", place.path("home"));
        Program::start(command, "apply -k .", "").end()
    };
    let told = apply().failed();
    assert!(
        told.contains("replacements") && told.contains("Install kustomize or kubectl"),
        "{told}"
    );

    // A shell under the name of the program runs the script with the name of the subcommand.
    for (program, subcommand) in [("kubectl", "kustomize"), ("kustomize", "build")] {
        std::os::unix::fs::symlink("/bin/sh", place.path("home").join(program)).unwrap();
        let object = format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {program}}}}}");
        place.file(subcommand, format!("[ \"$*\" = '-- .' ] && echo '{object}'"));
        assert_eq!(apply().succeeded().trim(), format!("configmap/{program} created"));
    }

    place.file(
        "build",
        "echo '{apiVersion: v1, kind: Secret, metadata: {name: half}}'; echo broken >&2; exit 1",
    );
    let told = apply().failed();
    assert!(
        told.contains("`kustomize build .` has failed, too: broken"),
        "{told}"
    );
    assert!(cluster.names("secrets").is_empty());
}
