//! No pod in a final phase has a running container. Tools that wait for the container's end would wait for ever.

use bosun_core::kinds::pod;
use bosun_proto::core_v1::Pod;
use bosun_proto::{Kind, Resource};

use crate::evidence::{Evidence, Notes};

pub(super) fn check(_: &Evidence, notes: &Notes) -> Result<(), String> {
    let seen = notes.seen.iter().map(|seen| &seen.object);
    let pods = seen
        .chain(notes.at_the_end(Kind::Pod))
        .filter_map(Pod::from_object);
    for pod in pods.filter(|pod| pod::is_finished(pod)) {
        let status = pod::status(pod);
        for container in pod::container_statuses(pod).chain(&status.ephemeral_container_statuses) {
            if container
                .state
                .as_ref()
                .is_some_and(|state| state.running.is_some())
            {
                return Err(format!(
                    "{} is {}, but its container {} runs",
                    pod.key(),
                    status.phase,
                    container.name
                ));
            }
        }
    }
    Ok(())
}
