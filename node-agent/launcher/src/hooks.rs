//! Runs the hooks of CDI devices, which create links to a driver's libraries and the like. As the OCI runtime specification says,
//! they run in the container's namespaces before the root is changed, and find that root through the state on standard input.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::fs::{Mode, OFlags, open};
use serde_json::json;

use crate::plan::{Container, Hook};
use crate::root::MOUNT_POINT;
use crate::step::Step;

const OCI_VERSION: &str = "1.0.2";

pub(crate) fn run(container: &Container) -> Result<(), String> {
    container.hooks.iter().try_for_each(|hook| {
        run_one(hook, &container.overlay.scratch)
            .or_cannot(format_args!("run the hook {} of a device", hook.path))
    })
}

fn run_one(hook: &Hook, bundle: &Path) -> io::Result<()> {
    let config = json!({"ociVersion": OCI_VERSION, "root": {"path": bundle.join(MOUNT_POINT).to_str()}});
    let flags = OFlags::CREATE | OFlags::WRONLY | OFlags::CLOEXEC;
    let file = open(bundle.join("config.json"), flags, Mode::RUSR | Mode::WUSR)?;
    File::from(file).write_all(config.to_string().as_bytes())?;
    let state = json!({
        "ociVersion": OCI_VERSION,
        "id": bundle.file_name().and_then(|name| name.to_str()),
        "status": "creating",
        "pid": std::process::id(),
        "bundle": bundle.to_str(),
    });
    let (input, mut writer) = io::pipe()?;
    writer.write_all(state.to_string().as_bytes())?;
    drop(writer);
    let output = Command::new(&hook.path)
        .arg0(hook.args.first().unwrap_or(&hook.path))
        .args(hook.args.iter().skip(1))
        .envs(hook.env.iter().filter_map(|variable| variable.split_once('=')))
        .current_dir("/")
        .stdin(input)
        .output()?;
    if output.status.success() {
        return Ok(());
    }
    let message = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{}: {}", output.status, message.trim())))
}
