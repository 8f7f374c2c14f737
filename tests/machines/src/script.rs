//! Shell scripts that run on a machine, and polling.

use std::io::Write;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// How long anything quick may take on a busy machine.
const WAIT_MAX: Duration = Duration::from_mins(1);
/// How long it may take to pull images, to elect a leader and to replace pods, all on a busy machine.
const LONG_WAIT_MAX: Duration = Duration::from_mins(4);
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// A script that has been started.
pub struct Script {
    shell: Child,
}

impl Script {
    /// The shell reads the text from its standard input, so that `pgrep --full` in the text does not find the shell.
    pub(crate) fn start(mut shell: Command, text: &str) -> Self {
        let shell = shell
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut shell = shell
            .spawn()
            .expect("the machine was started with this program's package");
        let mut input = shell.stdin.take().expect("the input is a pipe");
        // An error means that the machine is off, which the exit code says too.
        drop(write!(input, "{{\n{text}\n}} </dev/null\n"));
        Self { shell }
    }

    /// Whether [`wait`](Self::wait) would return at once.
    pub fn has_ended(&mut self) -> bool {
        let status = self.shell.try_wait();
        status.expect("the shell is a child of this process").is_some()
    }

    /// Returns the script's output, or everything that it has printed if it fails.
    pub fn wait(self) -> Result<String, String> {
        let output = self.shell.wait_with_output();
        let output = output.expect("the shell is a child of this process");
        let [printed, errors] =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
        if output.status.success() {
            Ok(printed)
        } else {
            Err(format!("{printed}\n{errors}"))
        }
    }
}

/// Polls until `check` succeeds. Panics with its last error after a minute.
#[track_caller]
pub fn eventually<T>(check: impl FnMut() -> Result<T, String>) -> T {
    poll(WAIT_MAX, check)
}

/// Polls until `check` succeeds. Panics with its last error after four minutes.
#[track_caller]
pub fn patiently<T>(check: impl FnMut() -> Result<T, String>) -> T {
    poll(LONG_WAIT_MAX, check)
}

#[track_caller]
fn poll<T>(timeout: Duration, mut check: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match check() {
            Ok(value) => return value,
            Err(problem) => assert!(start.elapsed() < timeout, "waited in vain: {problem}"),
        }
        // Another machine sends no signal when its state changes. The pause leaves it the processor.
        std::thread::sleep(POLL_PAUSE);
    }
}
