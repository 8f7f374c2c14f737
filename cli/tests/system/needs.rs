//! What tests need of the machine. Each function fails the test if that is missing, and says how to provide it.

use std::path::PathBuf;
use std::process::Command;

use bosun_machines::Machine;
use rustix::process::getuid;

use crate::ordinary_user::as_user;

/// What the process runtime does for each container, as arguments of unshare(1).
const CONTAINER: [&str; 5] = ["--mount", "--pid", "--fork", "--mount-proc", "true"];

const USER_NAMESPACES: &str = "user namespaces: set the sysctl user.max_user_namespaces above 0, and on Ubuntu \
                               kernel.apparmor_restrict_unprivileged_userns to 0";

/// The test runs as root.
#[track_caller]
pub(crate) fn root() {
    assert!(getuid().is_root(), "this test needs root: run it with sudo");
}

/// The binary for test machines. `BOSUN` names another one, such as that of the packages.
pub(crate) fn program() -> PathBuf {
    let given = std::env::var_os("BOSUN").map(|path| bosun_machines::checkout().join(path));
    given.unwrap_or_else(|| env!("CARGO_BIN_EXE_bosun").into())
}

/// The hub of a LAN of test machines, at 192.0.2.`number`.
#[track_caller]
pub(crate) fn hub(number: u8) -> Machine {
    root();
    Machine::hub(&program(), number).unwrap_or_else(|missing| panic!("cannot start a machine: {missing}"))
}

/// A user who is not root can give containers their own processes and mounts.
#[track_caller]
pub(crate) fn user_namespaces() {
    let mut unshare = as_user(Command::new("unshare"));
    success(unshare.arg("--map-root-user").args(CONTAINER), USER_NAMESPACES);
}

/// The user who runs the test can give containers their own processes and mounts, with or without a user namespace.
#[track_caller]
pub(crate) fn container_namespaces() {
    let privileged = Command::new("unshare").args(CONTAINER).output();
    if !privileged.is_ok_and(|output| output.status.success()) {
        success(
            Command::new("unshare").arg("--map-root-user").args(CONTAINER),
            &format!("root, or {USER_NAMESPACES}"),
        );
    }
}

/// The command succeeds. `needed` says what is missing otherwise, and how to provide it.
#[track_caller]
pub(crate) fn success(command: &mut Command, needed: &str) {
    let output = command.output();
    assert!(
        output.as_ref().is_ok_and(|output| output.status.success()),
        "this test needs {needed}\n{command:?}: {output:?}"
    );
}
