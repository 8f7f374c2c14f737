//! A registry with images that stand in for the well-known ones.

use std::process::Command;

use parking_lot::Mutex;

use crate::host;
use crate::machine::Machine;

pub(crate) const REGISTRY_PORT: u16 = 5000;
const SCRIPT: &str = "tests/trials/debian-images";

/// Makes those of the images that target/ lacks, from Debian's packages, and starts a registry on the hub. Returns its URL, for
/// `--registry-mirror`. Machines with systemd use it by themselves.
#[track_caller]
pub fn serve_images(hub: &Machine, names: &[&str]) -> String {
    static MAKING: Mutex<()> = Mutex::new(());
    let made = {
        let _turn = MAKING.lock();
        host::run(
            Command::new(host::checkout().join(SCRIPT))
                .arg("make")
                .args(names),
        )
    };
    made.unwrap_or_else(|error| panic!("cannot make the images: {error}"));
    let address = hub.address();
    hub.spawn(
        "registry",
        &format!("\"$CHECKOUT/{SCRIPT}\" serve {REGISTRY_PORT} {address}"),
    );
    let url = format!("http://{address}:{REGISTRY_PORT}");
    hub.until(&format!("curl -fsS {url}/v2/"));
    url
}
