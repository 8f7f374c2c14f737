//! What the harness does on the real machine.

use std::path::Path;
use std::process::{Command, Stdio};

/// The top directory of the repository. Machines of namespaces have it at the same path.
pub fn checkout() -> &'static Path {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package.ancestors().nth(2).expect("this crate is in tests/")
}

/// Runs a program to its end. Returns its output, or the command and its complaint.
pub(crate) fn run(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output();
    let output =
        output.map_err(|error| format!("{command:?}: {error}; .ci/run lists the packages to install"))?;
    let printed = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if output.status.success() {
        return Ok(printed);
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    Err(format!("{command:?}: {}\n{printed}\n{errors}", output.status))
}

/// Thaws the control groups whose path matches the pattern. With cgroup v1, a frozen process does not die of SIGKILL.
pub(crate) fn thaw_control_groups(pattern: &str) {
    let states = find_control_groups(&["-path", &format!("{pattern}/freezer.state")]);
    for state in states.lines() {
        // The group may be gone by now.
        drop(std::fs::write(state, "THAWED"));
    }
}

/// Removes the empty control groups whose name matches the pattern.
pub(crate) fn remove_control_groups(pattern: &str) {
    find_control_groups(&["-type", "d", "-name", pattern, "-delete"]);
}

/// Ignores errors, because other tests create and remove groups meanwhile.
fn find_control_groups(expression: &[&str]) -> String {
    let output = Command::new("find")
        .arg("/sys/fs/cgroup")
        .args(expression)
        .output();
    String::from_utf8_lossy(&output.expect("find is installed").stdout).into_owned()
}
