//! The Python client of Kubernetes against a cluster of ours.

use std::process::Command;

use crate::cluster::Cluster;
use crate::needs;
use crate::program::Program;

/// The virtual environment that `.ci/run` prepares.
const PYTHON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../target/python/bin/python");

#[test]
fn the_python_client_works() {
    needs::success(
        Command::new(PYTHON).args(["-c", "import kubernetes"]),
        "the Python client: run `python3 -m venv target/python && target/python/bin/pip install -r cli/tests/system/requirements.txt`",
    );
    let cluster = Cluster::up();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/python_client.py");
    // The client leaves its cache in the temporary directory, which this puts into the test's directory.
    let mut command = cluster.place.command(PYTHON, "");
    command.args([script, &format!("http://{}", cluster.address())]);
    let output = Program::start(command, script, "").end().succeeded();
    assert!(output.ends_with("all done\n"), "{output}");
}
