//! A cluster by `bosun up`, and what tests say to it.

use rustix::process::Signal;
use serde_json::Value;

use crate::manifests::{WAIT, pod, seeing_processes};
use crate::program::{Output, Program, TestDirectory, text};

/// A cluster in a directory of its own. Ends gracefully, with all its containers, when dropped.
pub(crate) struct Cluster {
    pub(crate) place: TestDirectory,
    server: Option<Program>,
    address: String,
}

impl Cluster {
    pub(crate) fn up() -> Self {
        let mut cluster = Self::not_started();
        cluster.start();
        cluster
    }

    pub(crate) fn of_runtime(runtime: &str) -> Self {
        let mut cluster = Self::not_started();
        cluster.start_with(&format!("--runtime {runtime}"));
        cluster
    }

    /// A cluster with a pod that waits, called `p`.
    pub(crate) fn with_pod() -> Self {
        let cluster = Self::up();
        cluster.apply(seeing_processes(pod("p", WAIT)));
        cluster.wait("pod/p", "condition=Ready");
        cluster
    }

    /// A server without any node.
    pub(crate) fn of_server_alone() -> Self {
        Self::of_server_with("")
    }

    /// The same with more options for the server.
    pub(crate) fn of_server_with(options: &str) -> Self {
        let mut cluster = Self::not_started();
        cluster.start_server(options);
        cluster
    }

    /// A server without any node, with these environment variables.
    pub(crate) fn of_server_in(variables: &[(&str, &str)]) -> Self {
        let mut cluster = Self::not_started();
        let data = text(&cluster.place.path("server"));
        let line = format!("server --listen 127.0.0.1:0 --data-dir {data}");
        let mut command = cluster.place.command(env!("CARGO_BIN_EXE_bosun"), &line);
        command.envs(variables.iter().copied());
        cluster.adopt(Program::start(command, &line, ""), "listening on ");
        cluster
    }

    pub(crate) fn not_started() -> Self {
        Self {
            place: TestDirectory::new(),
            server: None,
            address: String::new(),
        }
    }

    /// Starts it (again) on its directory.
    pub(crate) fn start(&mut self) {
        self.start_with("");
    }

    /// The same with more options.
    pub(crate) fn start_with(&mut self, options: &str) {
        let mut server = self.place.start(&format!("{} {options}", self.up_line()));
        self.address = address_in(&server.until("is running at "));
        self.server = Some(server);
    }

    /// Starts the server without any node (again), with more options.
    pub(crate) fn start_server(&mut self, options: &str) {
        let data = text(&self.place.path("server"));
        let line = format!("server --listen 127.0.0.1:0 --data-dir {data} {options}");
        self.start_as(&line, "listening on ");
    }

    /// Starts the server again at the address where agents look for it.
    pub(crate) fn restart_server(&mut self, options: &str) {
        let data = text(&self.place.path("server"));
        let line = format!("server --listen {} --data-dir {data} {options}", self.address);
        self.start_as(&line, "listening on ");
    }

    /// Starts the agent of the node `n`.
    pub(crate) fn start_agent(&self) -> Program {
        self.start_agent_of("n", "agent")
    }

    /// Starts the agent of a node, with this name for its data directory.
    pub(crate) fn start_agent_of(&self, node: &str, directory: &str) -> Program {
        let data = text(&self.place.path(directory));
        self.begin(&format!(
            "agent --network relay --node-name {node} --runtime process --data-dir {data}"
        ))
    }

    /// Starts it by another command line, which says its address at the end of a line with `part`.
    pub(crate) fn start_as(&mut self, line: &str, part: &str) {
        self.adopt(self.place.start(line), part);
    }

    fn adopt(&mut self, mut server: Program, part: &str) {
        let told = server.until(part);
        let address = told
            .trim()
            .rsplit([' ', '='])
            .next()
            .expect("the address in the line");
        address.clone_into(&mut self.address);
        self.server = Some(server);
    }

    /// The command line that starts it.
    pub(crate) fn up_line(&self) -> String {
        format!(
            "up --listen 127.0.0.1:0 --data-dir {}",
            text(&self.place.path("data"))
        )
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Kills it as a power cut would. What its containers run stays behind until the next start.
    pub(crate) fn kill_9(&mut self) {
        let server = self.server.take().expect("it runs");
        server.signal(Signal::KILL);
        assert_eq!(server.end().code, None);
    }

    /// Ends it as a person would; what it said.
    pub(crate) fn stop(&mut self) -> Output {
        let server = self.server.take().expect("it runs");
        server.signal(Signal::TERM);
        server.end()
    }

    /// Starts a verb against it.
    pub(crate) fn begin(&self, line: &str) -> Program {
        self.place.start_with(line, Some(&self.address), "")
    }

    /// Runs a verb against it.
    #[track_caller]
    pub(crate) fn bosun(&self, line: &str) -> Output {
        self.begin(line).end()
    }

    /// The output of a verb that must succeed.
    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        self.bosun(line).succeeded()
    }

    /// Applies manifests; what was said on standard output.
    #[track_caller]
    pub(crate) fn apply(&self, manifest: impl ToString) -> String {
        self.pipe("apply -f -", manifest).succeeded()
    }

    /// Runs a verb that reads manifests from standard input.
    #[track_caller]
    pub(crate) fn pipe(&self, line: &str, manifest: impl ToString) -> Output {
        self.place
            .start_with(line, Some(&self.address), &manifest.to_string())
            .end()
    }

    /// Waits for a goal of `bosun wait`.
    #[track_caller]
    pub(crate) fn wait(&self, what: &str, goal: &str) {
        self.ok(&format!("wait {what} --for={goal} --timeout=60s"));
    }

    /// Waits until the field at a path has a value.
    #[track_caller]
    pub(crate) fn wait_field(&self, what: &str, path: &str, value: &str) {
        self.wait(what, &format!("jsonpath={{{path}}}={value}"));
    }

    /// An object (or a list) as JSON.
    #[track_caller]
    pub(crate) fn get(&self, what: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("get {what} -o json"))).expect("JSON")
    }

    /// The names of what a query finds.
    #[track_caller]
    pub(crate) fn names(&self, what: &str) -> Vec<String> {
        let list = self.get(what);
        let items = list["items"].as_array().expect("a list");
        let names = items.iter().map(|item| item["metadata"]["name"].as_str());
        names.map(|name| name.expect("a name").to_owned()).collect()
    }

    /// The one name that a query finds.
    #[track_caller]
    pub(crate) fn name(&self, what: &str) -> String {
        let mut names = self.names(what);
        assert_eq!(names.len(), 1, "{what}: {names:?}");
        names.remove(0)
    }

    /// Waits until a Job of one pod has it ready; its name.
    #[track_caller]
    pub(crate) fn wait_pod_of(&self, job: &str) -> String {
        self.wait_field(&format!("job/{job}"), ".status.ready", "1");
        self.name(&format!("pods -l job-name={job}"))
    }

    /// Waits until a pod has printed a line with `part`; the line.
    #[track_caller]
    pub(crate) fn wait_line(&self, pod: &str, part: &str) -> String {
        self.begin(&format!("logs -f {pod}")).until(part)
    }
}

/// The address in the line by which `bosun up` says that it is ready.
pub(crate) fn address_in(line: &str) -> String {
    let after = line.split("is running at ").nth(1);
    let address = after.and_then(|rest| rest.split(';').next());
    address.expect("the address in the line").to_owned()
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if self.server.is_none() && !std::thread::panicking() {
            // Only the next start ends the containers that a kill left behind.
            self.start();
        }
        if let Some(server) = self.server.take() {
            server.signal(Signal::TERM);
            let output = server.end();
            if !std::thread::panicking() {
                assert_eq!(output.code, Some(0), "it did not end well: {output:#?}");
                assert!(!output.stderr.contains("panicked"), "{output:#?}");
            }
        }
    }
}
