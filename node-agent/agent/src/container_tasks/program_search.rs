//! Looks for the programs of a pod on the node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bosun_runtime::{ContainerId, DEFAULT_PATH, HostPathKind, Runtime};

use super::{ContainerTasks, TaskResult};
use crate::pod::programs::NeededProgram;

impl<R: Runtime> ContainerTasks<R> {
    /// Reports the first container whose program the node lacks. The task ends with the run `id`.
    pub(crate) fn search_programs(&mut self, id: ContainerId, programs: Vec<NeededProgram>) {
        let (host, runtime, results) = self.parts();
        let mut searches = Vec::new();
        for program in programs {
            // Other directories may be on an NFS server that is down. A thread for each pod would slow short pods down.
            let unusual = program.paths.iter().find(|path| !is_in_system_directory(path));
            searches.push((
                unusual.map(|path| self.path_checks.turn_at(&path.to_string_lossy())),
                program,
            ));
        }
        bosun_host::spawn_in(self.of(&id), async move {
            let mut lacking = None;
            for (turn, NeededProgram { id, paths }) in searches {
                let runtime = Arc::clone(&runtime);
                let search = move || {
                    let is_file = |path: &PathBuf| runtime.check_host_path(path, HostPathKind::File).is_ok();
                    paths.iter().any(is_file).then_some(()).ok_or_else(String::new)
                };
                let found = match turn {
                    Some(turn) => turn.run(&host, search).await,
                    None => search(),
                };
                if found.is_err() {
                    lacking = Some(id);
                    break;
                }
            }
            // An error means that the agent is stopping.
            drop(results.send(TaskResult::ProgramsSearched { id, lacking }).await);
        });
    }
}

fn is_in_system_directory(program: &Path) -> bool {
    DEFAULT_PATH
        .split(':')
        .any(|directory| program.parent() == Some(Path::new(directory)))
}
