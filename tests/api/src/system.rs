//! System tests of the web page: its logic, run by Node.js.

use std::path::Path;
use std::process::Command;

use bosun_host::Host;

/// Next runs, retries, what needs attention, and the colours of output.
#[test]
fn the_page_works_out_the_right_things() {
    let disk = Host::system().disk;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let place = |name: &str| directory.path().join(name);
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../control-plane/server/src/ui/page");
    for name in disk.list(&page).expect("the files of the page") {
        let content = disk.read(&page.join(&name)).expect("a file");
        disk.write_atomically(&place(&name), &content).expect("a copy");
    }
    // Older versions of Node.js take files for modules only if this says so.
    for (name, content) in [
        ("package.json", r#"{"type": "module"}"#),
        ("tests.mjs", include_str!("web_page_tests.mjs")),
    ] {
        disk.write_atomically(&place(name), content.as_bytes())
            .expect("it is written");
    }
    let output = Command::new("node")
        .arg(place("tests.mjs"))
        .output()
        .expect("this test needs Node.js: install the Debian package nodejs");
    assert!(
        output.stdout.ends_with(b"all done\n"),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
