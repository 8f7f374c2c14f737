//! CSI volumes with the mock driver of `tests/trials/csi/run`. The slow scenarios are release checks.

use std::process::Command;

use crate::needs;
use crate::program::Program;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

#[test]
fn a_volume_of_a_driver_is_mounted_grows_and_moves() {
    needs::root();
    needs::success(Command::new("mkfs.ext4").arg("-V"), "the package e2fsprogs");
    needs::success(Command::new("losetup").arg("--find"), "loop devices");
    needs::success(
        Command::new(format!("{ROOT}/target/python/bin/python")).args(["-c", "import grpc_tools"]),
        "gRPC for Python: run `python3 -m venv target/python && target/python/bin/pip install -r examples/clients/requirements.txt`",
    );
    let script = format!("{ROOT}/tests/trials/csi/run");
    let mut command = Command::new(&script);
    command
        .args(["false-success", "lifecycle"])
        .env("BOSUN", env!("CARGO_BIN_EXE_bosun"));
    let output = Program::start(command, &script, "").end().succeeded();
    assert!(output.contains("passed: lifecycle"), "{output}");
}
