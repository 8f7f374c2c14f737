//! A cluster of one server and one node, made of the `bosun` that cargo has built.

use bosun_local_cluster::{Layout, Supervision};
use tempfile::TempDir;

/// Ends with all its containers when dropped.
pub(crate) struct Cluster {
    machines: bosun_local_cluster::Cluster,
    _directory: TempDir,
}

impl Cluster {
    /// Starts one, and waits until its node is ready.
    pub(crate) async fn up() -> Self {
        // Cargo tells the path of a program only to the tests of its own package. This test is in the folder `deps` beside it.
        let test = std::env::current_exe().expect("the path of this test");
        let program = test.ancestors().nth(2).expect("a folder of cargo").join("bosun");
        assert!(
            program.exists(),
            "this test needs {}: run `cargo test --workspace --test system`, which builds it",
            program.display()
        );
        let directory = tempfile::tempdir().expect("a temporary directory");
        let layout = Layout {
            servers: 1,
            nodes: 1,
            supervision: Supervision::ForegroundWithErrors,
            ..Layout::new(program, directory.path())
        };
        let mut machines = layout.start(None).expect("the cluster starts");
        machines.ready().await.expect("the cluster becomes ready");
        Self {
            machines,
            _directory: directory,
        }
    }

    pub(crate) fn address(&self) -> &str {
        &self.machines.addresses[0]
    }
}
