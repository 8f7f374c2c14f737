//! What tests need of the machine. Each function fails the test if that is missing, and says how to provide it.

use std::process::Command;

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
