//! Talking with pods: exec, attach and port-forward.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use serde_json::json;

use crate::cluster::Cluster;
use crate::manifests::{WAIT, job, pod};
use crate::program::{DEADLINE, finish, spin, text};

impl Cluster {
    /// A verb with words that may have spaces in them.
    fn verb(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_bosun"));
        command
            .args(words)
            .env("BOSUN_SERVER", self.address())
            .env("HOME", self.place.path("home"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a verb that reads bytes and writes some.
    #[track_caller]
    fn talk(&self, words: &[&str], input: Vec<u8>) -> Output {
        finish(self.verb(words).spawn().expect("bosun starts"), input)
    }

    /// Runs a shell script in the pod.
    #[track_caller]
    fn sh(&self, script: &str) -> (i32, String, String) {
        let output = self.talk(&["exec", "p", "--", "sh", "-c", script], Vec::new());
        let text = |bytes| String::from_utf8(bytes).expect("text");
        (
            output.status.code().expect("it ended by itself"),
            text(output.stdout),
            text(output.stderr),
        )
    }
}

/// Whether a process is over.
fn gone(pid: Pid) -> bool {
    test_kill_process(pid).is_err()
}

/// Reads one line and nothing more.
fn line(from: &mut impl Read) -> String {
    let mut line = Vec::new();
    let mut byte = [0];
    while from.read(&mut byte).expect("output") > 0 && byte != *b"\n" {
        line.push(byte[0]);
    }
    String::from_utf8(line).expect("text").trim().to_owned()
}

fn pid(text: &str) -> Pid {
    text.parse().ok().and_then(Pid::from_raw).expect("a process id")
}

#[test]
fn a_command_has_its_streams_its_surroundings_and_its_exit_code() {
    let cluster = Cluster::up();
    let mut manifest = pod("p", &format!("exec 3<&0; {WAIT}"));
    manifest["spec"]["containers"][0]["env"] = json!([{"name": "COLOUR", "value": "blue"}]);
    manifest["spec"]["containers"][0]["workingDir"] = json!("/usr");
    cluster.apply(manifest);
    cluster.wait("pod/p", "condition=Ready");
    let said = cluster.sh("echo $COLOUR $(pwd); echo no >&2; exit 3");
    assert_eq!(said, (3, "blue /usr\n".into(), "no\n".into()));
    assert_eq!(cluster.sh("kill -9 $$").0, 137);
    // Without -i it reads nothing, whatever is there.
    let output = cluster.talk(&["exec", "p", "--", "cat"], b"unheard".to_vec());
    assert_eq!(
        (output.status.code(), output.stdout.as_slice()),
        (Some(0), &b""[..])
    );

    cluster
        .bosun("exec p -c other -- true")
        .refused(&["container other", "main"]);
    cluster.bosun("exec q -- true").refused(&["\"q\" not found"]);
    cluster
        .bosun("exec p -- no-such-program")
        .refused(&["no-such-program", "not found"]);
    cluster.bosun("exec p").refused(&["COMMAND"]);
    cluster.apply(pod("over", "true"));
    cluster.wait_field("pod/over", ".status.phase", "Succeeded");
    cluster.bosun("exec over -- true").refused(&["has finished"]);
}

#[test]
fn much_goes_in_and_out_and_nothing_is_lost() {
    let cluster = Cluster::with_pod();
    let data: Vec<u8> = (0..3_000_000_u32).flat_map(u32::to_le_bytes).collect();
    let output = cluster.talk(&["exec", "-i", "p", "--", "cat"], data.clone());
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        output.stdout == data,
        "{} of {} bytes came back",
        output.stdout.len(),
        data.len()
    );
    // One that stops reading ends all the same.
    let output = cluster.talk(&["exec", "-i", "p", "--", "head", "-c", "5"], data);
    assert_eq!(output.stdout.len(), 5);
}

#[test]
fn files_are_copied_as_kubectl_does_it() {
    let cluster = Cluster::with_pod();
    let (there, back) = (cluster.place.path("there"), cluster.place.path("back"));
    for directory in [&there, &back] {
        std::fs::create_dir(directory).expect("a directory");
    }
    cluster.place.file("one", vec![7; 1_000_000]);
    cluster.place.file("two", "2");
    let tar = |words: &[&str], input: Vec<u8>| {
        let mut command = Command::new("tar");
        command.args(words).stdin(Stdio::piped()).stdout(Stdio::piped());
        let output = finish(command.spawn().expect("tar starts"), input);
        assert!(output.status.success());
        output.stdout
    };
    let packed = tar(
        &["cf", "-", "-C", &text(&cluster.place.path("")), "one", "two"],
        Vec::new(),
    );
    let output = cluster.talk(
        &["exec", "-i", "p", "--", "tar", "xmf", "-", "-C", &text(&there)],
        packed,
    );
    assert_eq!(
        output.status.code(),
        Some(0),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let packed = cluster.talk(
        &["exec", "p", "--", "tar", "cf", "-", "-C", &text(&there), "."],
        Vec::new(),
    );
    tar(&["xf", "-", "-C", &text(&back)], packed.stdout);
    assert_eq!(
        std::fs::read(back.join("one")).expect("it is there"),
        vec![7; 1_000_000]
    );
    assert_eq!(std::fs::read(back.join("two")).expect("it is there"), b"2");
}

#[test]
fn a_command_ends_with_its_client_and_with_its_container() {
    let cluster = Cluster::with_pod();
    let begin = |script: &str| {
        let mut child = cluster
            .verb(&["exec", "p", "--", "sh", "-c", script])
            .spawn()
            .expect("bosun starts");
        let first = line(child.stdout.as_mut().expect("it was asked for"));
        (child, pid(&first))
    };
    let (mut client, command) = begin("trap 'exit 0' HUP; echo $$; while :; do sleep 0.01; done");
    client.kill().expect("it runs");
    client.wait().expect("a child can be waited for");
    spin("the command ends with its client", || gone(command));
    let (client, command) = begin("echo $$; exec sleep 300");
    cluster.ok("delete pod p --grace-period=0 --force");
    assert_eq!(finish(client, Vec::new()).status.code(), Some(137));
    assert!(gone(command));
}

/// How much a process has written, in bytes.
fn written_by(process: &str) -> u64 {
    let io = std::fs::read_to_string(format!("/proc/{process}/io")).expect("it runs");
    let written = io.lines().find_map(|line| line.strip_prefix("wchar: "));
    written.expect("Linux counts it").parse().expect("a number")
}

#[test]
fn those_who_do_not_read_hold_up_nobody_else() {
    /// Enough readers to fill the window of one connection, if the agent uses the same one for all of them.
    const READERS: usize = 12;
    /// What a client's connection takes from one command.
    const WINDOW_BYTES: u64 = 2 << 20;
    let cluster = Cluster::with_pod();
    let mut readers: Vec<(Child, String)> = (0..READERS)
        .map(|_| {
            let words = ["exec", "p", "--", "sh", "-c", "echo $$; exec cat /dev/zero"];
            let mut reader = cluster.verb(&words).spawn().expect("bosun starts");
            let command = line(reader.stdout.as_mut().expect("it was asked for"));
            (reader, command)
        })
        .collect();
    let written = || -> Vec<u64> { readers.iter().map(|(_, command)| written_by(command)).collect() };
    // How much fits on the way depends on which program runs when. So the way is full once nothing was written while another
    // command ran from its beginning to its end.
    spin("no command can write any more", || {
        let before = written();
        assert_eq!(cluster.sh("echo through").1, "through\n");
        before.iter().all(|bytes| *bytes >= WINDOW_BYTES) && written() == before
    });
    cluster.apply(job("through", "true"));
    cluster.wait("job/through", "condition=Complete");
    assert_eq!(cluster.sh("echo through").1, "through\n");
    for (reader, _) in &mut readers {
        reader.kill().expect("it runs");
        reader.wait().expect("a child can be waited for");
    }
}

/// A terminal as a person has it.
struct Terminal {
    /// Where it is typed.
    near: File,
    /// What is shown.
    lines: Receiver<String>,
    /// Where programs have it.
    far: OwnedFd,
}

impl Terminal {
    fn new(columns: u16, rows: u16) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let near = openpt(flags).expect("a terminal");
        grantpt(&near).expect("a terminal");
        unlockpt(&near).expect("a terminal");
        let far = ioctl_tiocgptpeer(&near, flags).expect("a terminal");
        let near = File::from(near);
        let shown = near.try_clone().expect("a descriptor");
        let (sender, lines) = channel();
        thread::spawn(move || {
            for line in BufReader::new(shown).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        let terminal = Self { near, lines, far };
        terminal.resize(columns, rows);
        terminal
    }

    fn resize(&self, columns: u16, rows: u16) {
        let size = Winsize {
            ws_row: rows,
            ws_col: columns,
            ws_xpixel: 0,
            ws_ypixel: 0,
        };
        tcsetwinsize(&self.far, size).expect("a size");
    }

    fn is_raw(&self) -> bool {
        let modes = tcgetattr(&self.far).expect("its modes");
        !modes.local_modes.contains(LocalModes::ICANON)
    }

    /// Starts a program in it.
    fn begin(&self, mut command: Command) -> Child {
        let end = || Stdio::from(self.far.try_clone().expect("a descriptor"));
        command.stdin(end()).stdout(end()).stderr(end());
        command.spawn().expect("bosun starts")
    }

    fn press(&mut self, keys: &[u8]) {
        self.near.write_all(keys).expect("it is open");
    }

    /// Waits for a line that ends so.
    #[track_caller]
    fn until(&self, end: &str) {
        let mut shown = Vec::new();
        loop {
            let Ok(line) = self.lines.recv_timeout(DEADLINE) else {
                panic!("no {end:?} after {shown:?}");
            };
            if line.trim_end().ends_with(end) {
                return;
            }
            shown.push(line);
        }
    }
}

#[test]
fn a_terminal_is_lent_and_given_back() {
    let cluster = Cluster::with_pod();
    let mut terminal = Terminal::new(101, 11);
    // A shell misses a signal that arrives just before `read` blocks, so it polls.
    let script = "trap 'stty size' WINCH; trap 'echo interrupted; got=1' INT; until stty size | grep -q '^11 101'; do :; done; \
                  echo ready; until [ $got ]; do sleep 0.05; done; read line; [ $line = end ] && exit 9";
    let client = terminal.begin(cluster.verb(&["exec", "-it", "p", "--", "sh", "-c", script]));
    terminal.until("ready");
    assert!(terminal.is_raw());
    terminal.resize(77, 7);
    kill_process(Pid::from_child(&client), Signal::WINCH).expect("it runs");
    terminal.until("7 77");
    // Control-C is for the command, not for the client.
    terminal.press(b"\x03");
    terminal.until("interrupted");
    terminal.press(b"end\r");
    assert_eq!(finish(client, Vec::new()).status.code(), Some(9));
    assert!(!terminal.is_raw());

    let waits = ["exec", "-it", "p", "--", "sh", "-c", "echo again; exec sleep 300"];
    let client = terminal.begin(cluster.verb(&waits));
    terminal.until("again");
    assert!(terminal.is_raw());
    kill_process(Pid::from_child(&client), Signal::TERM).expect("it runs");
    assert_eq!(finish(client, Vec::new()).status.code(), Some(143));
    assert!(!terminal.is_raw());
}

#[test]
fn what_a_container_runs_can_be_talked_to() {
    let cluster = Cluster::up();
    let mut manifest = pod("p", "while read line; do echo \"<$$line>\"; done; exit 4");
    manifest["spec"]["containers"][0]["stdin"] = json!(true);
    manifest["spec"]["containers"][0]["stdinOnce"] = json!(true);
    cluster.apply(manifest);
    cluster.wait("pod/p", "condition=Ready");
    let output = cluster.talk(&["attach", "-i", "p"], b"one\ntwo\n".to_vec());
    assert_eq!(
        (output.status.code(), output.stdout.as_slice()),
        (Some(4), &b"<one>\n<two>\n"[..])
    );
    cluster.apply(pod("deaf", WAIT));
    cluster.wait("pod/deaf", "condition=Ready");
    cluster.bosun("attach -i deaf").refused(&["stdin: true"]);
}

#[test]
fn a_port_leads_to_the_pod() {
    let cluster = Cluster::with_pod();
    // Pods share the network of their node, which is this machine.
    let server = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = server.local_addr().expect("an address").port();
    let mut forward = cluster.begin(&format!("port-forward p :{port}"));
    let told = forward.until("leads to port");
    let address = told.split(' ').next().expect("the address").to_owned();
    let data = vec![5; 4_000_000];
    let sent = data.clone();
    let client = thread::spawn(move || {
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.write_all(&sent).expect("it is taken");
        stream.shutdown(std::net::Shutdown::Write).expect("it is open");
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).expect("an answer");
        answer
    });
    let (mut stream, _) = server.accept().expect("a connection");
    let mut heard = Vec::new();
    // The answer comes after the end of the question.
    stream.read_to_end(&mut heard).expect("a question");
    assert!(heard == data);
    stream.write_all(&heard).expect("it is taken");
    drop(stream);
    assert!(client.join().expect("no panic") == data);

    drop(server);
    let address = told.split(' ').next().expect("the address");
    let mut refused = TcpStream::connect(address).expect("it listens");
    assert_eq!(refused.read(&mut [0]).unwrap_or(0), 0);
    forward.until("nobody listens on port");
    forward.signal(Signal::TERM);
    assert_eq!(forward.end().code, Some(0));
}

#[test]
fn a_service_stands_for_its_pod() {
    let cluster = Cluster::with_pod();
    let spec =
        json!({"clusterIP": "None", "selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8123}]});
    cluster.apply(json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": spec}));
    assert!(cluster.ok("describe svc web").contains("has the labels app=web"));
    cluster.ok("label pod p app=web");
    spin("a backend", || {
        cluster.ok("describe svc web").contains("8123/TCP")
    });
    assert_eq!(cluster.ok("exec svc/web -- echo hello").trim(), "hello");
    cluster.ok("logs svc/web");
    assert!(
        cluster
            .bosun("port-forward svc/web :81")
            .failed()
            .contains("no TCP port 81")
    );
    cluster
        .begin("port-forward svc/web :80")
        .until("leads to port 8123 of pod p");
}
