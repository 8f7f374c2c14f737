//! The web page in a real browser, with a cluster behind it.

use std::process::Command;

use bosun_host_testing::skipped;

use crate::cluster::Cluster;
use crate::manifests::job;
use crate::program::{Program, TestDirectory, text};

/// The names of the browser in Debian and elsewhere.
const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Browsers drop what they load when a network interface comes or goes, as with each container of another test.
const ATTEMPTS_MAX: usize = 5;

#[test]
fn a_browser_shows_which_job_has_failed_and_why() {
    let Some(browser) = browser() else { return };
    let cluster = Cluster::up();
    cluster.apply(job("import", "echo 'no table <b>orders</b>'; exit 3"));
    cluster.wait("job/import", "condition=Failed");
    let shown = |place: &str| {
        let address = format!("http://{}/ui/{place}", cluster.address());
        loaded_page(browser, &cluster.place, &address)
    };
    for (place, parts) in [
        (
            "",
            [
                "attention",
                "import",
                "exit code 3",
                "no table &lt;b&gt;orders&lt;/b&gt;",
            ],
        ),
        (
            "#/jobs/default/import",
            [
                "Attempts",
                "Retry",
                "exit code 3",
                "no table &lt;b&gt;orders&lt;/b&gt;",
            ],
        ),
    ] {
        let mut page = shown(place);
        for _ in 1..ATTEMPTS_MAX {
            if parts.iter().all(|part| page.contains(part)) {
                break;
            }
            page = shown(place);
        }
        for part in parts {
            assert!(page.contains(part), "{place:?} lacks {part:?}: {page}");
        }
    }
}

#[test]
fn a_handler_that_returns_false_does_not_cancel_a_key() {
    let Some(browser) = browser() else { return };
    let dom = include_str!("../../../control-plane/src/ui/page/dom.js");
    let script = "
        let calls = 0;
        render(document.body, h('input', {onkeydown: () => ++calls < 0}));
        const key = new KeyboardEvent('keydown', {cancelable: true});
        document.querySelector('input').dispatchEvent(key);
        document.title = `calls: ${calls}, cancelled: ${key.defaultPrevented}`;";
    let place = TestDirectory::new();
    let html = format!("<script type=module>{dom}{script}</script>");
    let address = format!("file://{}", place.file("key.html", html));
    let page = loaded_page(browser, &place, &address);
    assert!(page.contains("calls: 1, cancelled: false"), "{page}");
}

/// The name of the installed browser. Without one, the test is reported as skipped.
fn browser() -> Option<&'static str> {
    let is_there = |name: &&str| Command::new(name).arg("--version").output().is_ok();
    let found = BROWSERS.into_iter().find(is_there);
    if found.is_none() {
        skipped("there is no browser (Debian: chromium)");
    }
    found
}

/// The HTML of a page after its scripts have run.
fn loaded_page(browser: &str, place: &TestDirectory, address: &str) -> String {
    let mut command = Command::new(browser);
    let profile = format!("--user-data-dir={}", text(&place.path("browser")));
    command
        .args([
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            // This time stands still until a response begins, but runs while its body comes, as that of a log does.
            "--virtual-time-budget=300000",
        ])
        .args([&*profile, "--dump-dom", address]);
    Program::start(command, address, "").end().succeeded()
}
