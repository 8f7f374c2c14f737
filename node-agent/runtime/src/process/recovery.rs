//! Cleans up what the previous run of the runtime left: kills its processes, which the journal names, and reports the
//! state of each container.

use std::collections::BTreeMap;
use std::path::Path;

use bosun_host::Host;

use crate::container::{ContainerId, Inventory, RunState};
use crate::exit::Ended;
use crate::journal::{Journal, PreviousWriter, RunRecord};
use crate::linux::escaped_processes;
use crate::linux::leftovers::kill_leftovers;
use crate::logs::pod_directory;

/// The message of a container that ran when its supervisor exited.
const LOST: &str = "the supervisor exited while the container ran; the rest of the container was killed";

/// Kills what still runs and completes the journal, so that every run in it has ended.
pub(super) async fn recover(
    host: &Host,
    journal: &Journal,
    previous_writer: PreviousWriter,
    logs_root: &Path,
) -> Inventory {
    let content = journal.content();
    let mut containers = Vec::new();
    let mut marks = BTreeMap::new();
    for (pod_uid, pod) in content.pods {
        for (container, runs) in pod {
            for (run, record) in runs {
                let id = ContainerId {
                    pod_uid: pod_uid.clone(),
                    container: container.clone(),
                    run,
                };
                match record {
                    RunRecord::Ended(ended) => containers.push((id, RunState::Ended(ended))),
                    RunRecord::Started(mark) => {
                        marks.insert(mark.pid, mark);
                        let ended = Ended::unknown(LOST, Some(mark.started_at), host.clock.wall());
                        journal.ended(&id, &ended);
                        containers.push((id, RunState::Ended(ended)));
                    }
                }
            }
        }
    }
    if previous_writer.same_boot {
        let sessions: Vec<_> = previous_writer.session.into_iter().collect();
        kill_leftovers(&*host.disk, &marks, &sessions).await;
        kill_escaped(host, journal, logs_root).await;
    }
    Inventory {
        containers,
        finished: content.finished,
    }
}

/// Kills the processes that have left the containers in the journal. `logs_root` alone does not identify them: a node in another
/// mount namespace may have the same path.
pub(crate) async fn kill_escaped(host: &Host, journal: &Journal, logs_root: &Path) {
    let pod_uids = journal.content().pods.into_keys();
    let directories = pod_uids
        .map(|pod_uid| pod_directory(logs_root, &pod_uid))
        .collect();
    escaped_processes::kill_of_previous_run(&*host.disk, &directories).await;
}
