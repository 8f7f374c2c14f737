//! The Python client of Kubernetes against a cluster of ours.

use std::process::Command;

use bosun_host_testing::skipped;

use crate::cluster::Cluster;
use crate::program::{Program, text};

#[test]
fn the_python_client_works() {
    let cluster = Cluster::up();
    let place = &cluster.place;
    let environment = text(&place.path("python"));
    let run = |program: &str, words: &[&str]| {
        let mut command = Command::new(program);
        // The client of Kubernetes leaves its cache in the temporary directory.
        command
            .args(words)
            .env("HOME", place.path("home"))
            .env("TMPDIR", place.path("tmp"));
        Program::start(command, &format!("{program} {}", words.join(" ")), "").end()
    };
    let is_there = Command::new("python3")
        .args(["-c", "import venv, ensurepip"])
        .output();
    if !is_there.is_ok_and(|output| output.status.success()) {
        skipped("there is no python3 that can make a virtual environment (Debian: python3-venv)");
        return;
    }
    run("python3", &["-m", "venv", &environment]).succeeded();
    let python = format!("{environment}/bin/python");
    // Bounded below the deadline of all programs here: without a network this test is left out.
    // The package has thousands of modules, and Python compiles those that it imports anyway.
    let install =
        "-m pip install --quiet --no-compile --disable-pip-version-check --retries 1 --timeout 15 kubernetes";
    let words: Vec<_> = ["100", &python].into_iter().chain(install.split(' ')).collect();
    let installed = run("timeout", &words);
    if installed.code != Some(0) {
        skipped(format!(
            "the Python package kubernetes cannot be installed: {}",
            installed.stderr
        ));
        return;
    }
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/python_client.py");
    let address = format!("http://{}", cluster.address());
    let output = run(&python, &[script, &address]).succeeded();
    assert!(output.ends_with("all done\n"), "{output}");
}
