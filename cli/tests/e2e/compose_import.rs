//! `bosun import compose` where Compose is missing. `cli/tests/system/compose_import/` has the real one.

use crate::program::TestDirectory;

#[test]
fn without_compose_the_command_says_what_to_install() {
    let place = TestDirectory::new();
    let output = place
        .command(env!("CARGO_BIN_EXE_bosun"), "import compose")
        .env("PATH", "")
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && message.contains("Docker Compose 2 or newer"),
        "{message}"
    );
}
