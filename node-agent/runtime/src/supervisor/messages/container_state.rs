//! The states of containers as messages: single ones, and all of them for an agent that has just connected.

use std::sync::Arc;

use bosun_proto::supervisor as wire;
use bosun_proto::supervisor::container_state::State;

use super::{decode_id, encode_id, nanoseconds, wall};
use crate::container::{ContainerId, Inventory, RunState, RuntimeEvent};
use crate::exit::Ended;

/// How many containers and pods fit in one message of an inventory.
const PART_MAX: usize = 1000;

pub(in crate::supervisor) fn encode_event(event: &RuntimeEvent) -> wire::ContainerState {
    encode_state(event.id(), &event.state())
}

fn encode_state(container: &ContainerId, state: &RunState) -> wire::ContainerState {
    let state = match state {
        RunState::Running { started_at } => State::RunningSince(nanoseconds(*started_at)),
        RunState::Paused { started_at, at } => State::Paused(wire::Paused {
            started_at: nanoseconds(*started_at),
            paused_at: nanoseconds(*at),
        }),
        RunState::Ended(ended) => State::Ended(encode_ended(ended)),
    };
    wire::ContainerState {
        id: Some(encode_id(container)),
        state: Some(state),
    }
}

/// `None` for a state that this version does not know.
pub(in crate::supervisor) fn decode_state(state: wire::ContainerState) -> Option<(ContainerId, RunState)> {
    let run_state = match state.state? {
        State::RunningSince(at) => RunState::Running { started_at: wall(at) },
        State::Paused(paused) => RunState::Paused {
            started_at: wall(paused.started_at),
            at: wall(paused.paused_at),
        },
        State::Ended(ended) => RunState::Ended(decode_ended(ended)),
    };
    Some((decode_id(state.id), run_state))
}

/// The inventory in several messages, the last one marked.
pub(in crate::supervisor) fn encode_inventory(inventory: Inventory) -> Vec<wire::Inventory> {
    let mut parts = vec![wire::Inventory::default()];
    let mut room = PART_MAX;
    let states = inventory
        .containers
        .iter()
        .map(|(container, state)| encode_state(container, state));
    for state in states {
        part(&mut parts, &mut room).containers.push(state);
    }
    for pod in inventory.finished {
        part(&mut parts, &mut room).finished_pods.push(pod.to_string());
    }
    if let Some(last) = parts.last_mut() {
        last.complete = true;
    }
    parts
}

/// The message that has room for one more.
fn part<'a>(parts: &'a mut Vec<wire::Inventory>, room: &mut usize) -> &'a mut wire::Inventory {
    if *room == 0 {
        parts.push(wire::Inventory::default());
        *room = PART_MAX;
    }
    *room -= 1;
    parts.last_mut().expect("it begins with one part and only grows")
}

/// Adds a received message to the inventory.
pub(in crate::supervisor) fn decode_inventory(part: wire::Inventory, inventory: &mut Inventory) {
    inventory
        .containers
        .extend(part.containers.into_iter().filter_map(decode_state));
    inventory
        .finished
        .extend(part.finished_pods.into_iter().map(Arc::from));
}

fn encode_ended(ended: &Ended) -> wire::Ended {
    wire::Ended {
        exit_code: ended.exit_code,
        signal: ended.signal,
        reason: ended.reason.clone(),
        message: ended.message.clone(),
        started_at: ended.started_at.map(nanoseconds),
        finished_at: nanoseconds(ended.finished_at),
        silent: ended.silent,
        usage: ended.usage.map(|usage| wire::TotalUsage {
            cpu_millis: usage.cpu_millis,
            peak_memory_bytes: usage.peak_memory_bytes,
            is_sampled: usage.is_sampled,
            is_memory_upper_bound: usage.is_memory_upper_bound,
        }),
    }
}

fn decode_ended(ended: wire::Ended) -> Ended {
    Ended {
        exit_code: ended.exit_code,
        signal: ended.signal,
        reason: ended.reason,
        message: ended.message,
        started_at: ended.started_at.map(wall),
        finished_at: wall(ended.finished_at),
        silent: ended.silent,
        usage: ended.usage.map(|usage| crate::exit::TotalUsage {
            cpu_millis: usage.cpu_millis,
            peak_memory_bytes: usage.peak_memory_bytes,
            is_sampled: usage.is_sampled,
            is_memory_upper_bound: usage.is_memory_upper_bound,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(run: u32) -> ContainerId {
        ContainerId {
            pod_uid: "pod".into(),
            container: "main".into(),
            run,
        }
    }

    #[test]
    fn an_inventory_of_several_parts_comes_out_as_it_went_in() {
        let ended = Ended {
            exit_code: 137,
            signal: 9,
            reason: "Error".to_owned(),
            message: "m".to_owned(),
            started_at: Some(wall(1)),
            finished_at: wall(2),
            silent: true,
            usage: None,
        };
        let state = |run: u32| match run % 2 {
            0 => RunState::Ended(ended.clone()),
            _ => RunState::Running {
                started_at: wall(run.into()),
            },
        };
        let all = Inventory {
            containers: (0..2500).map(|run| (container(run), state(run))).collect(),
            finished: (0..10).map(|number| Arc::from(format!("pod-{number}"))).collect(),
        };
        let parts = encode_inventory(all.clone());
        let complete: Vec<bool> = parts.iter().map(|part| part.complete).collect();
        assert_eq!(complete, [false, false, true]);
        let mut read = Inventory::default();
        for part in parts {
            decode_inventory(part, &mut read);
        }
        assert_eq!(read, all);
    }
}
