//! Rolling updates: replaces pods that are not from the present template, node by node. Source of the rules: Kubernetes.

use super::decision::DaemonSetDecision;
use super::node_pods::{Eligibility, NodePods};
use crate::kinds::daemon_set::DaemonSetBudget;
use crate::kinds::pod;
use crate::scheduler::waits_for_process_port;

impl DaemonSetDecision<'_> {
    pub(super) fn update(&mut self) {
        match self.budget {
            DaemonSetBudget::OnDelete => {}
            DaemonSetBudget::Unavailable(most) => self.replace_old(most),
            DaemonSetBudget::Surge(most) => self.start_new(most),
        }
    }

    /// Ends old pods, on as many nodes as may be without an available pod. One that is not available can always go. The next
    /// decisions create the new ones.
    fn replace_old(&mut self, most: usize) {
        let mut unavailable = 0;
        let (mut broken, mut working) = (Vec::new(), Vec::new());
        for (index, node) in self.wanted() {
            match node.pods.iter().find(|pod| pod::is_active(pod)) {
                Some(old) if !self.is_new(old) => {
                    let group = if self.is_available(old) {
                        &mut working
                    } else {
                        &mut broken
                    };
                    group.push((index, old.clone()));
                }
                Some(new) if self.is_available(new) => {}
                Some(_) | None => unavailable += 1,
            }
        }
        let working = working.into_iter().take(most.saturating_sub(unavailable));
        for (node, old) in broken.into_iter().chain(working) {
            self.delete(node, &old);
        }
    }

    /// Starts new pods beside old ones, on as many nodes as may have two, and ends the old ones when the new ones are
    /// available. Host processes with the same port cannot run at once, so there the old one ends first.
    fn start_new(&mut self, most: usize) {
        let mut with_two = 0;
        let (mut broken, mut working, mut replaced) = (Vec::new(), Vec::new(), Vec::new());
        for (index, node) in self.wanted() {
            let active = || node.pods.iter().filter(|pod| pod::is_active(pod));
            let Some(old) = active().find(|pod| !self.is_new(pod)) else {
                continue;
            };
            match active().find(|pod| self.is_new(pod)) {
                None if self.is_available(old) => working.push(index),
                None => broken.push(index),
                Some(new)
                    if self.is_available(new)
                        || !pod::is_ready(old)
                        || waits_for_process_port(self.snapshot, new, self.now) =>
                {
                    replaced.push((index, old.clone()));
                }
                Some(_) => with_two += 1,
            }
        }
        for (node, old) in replaced {
            self.delete(node, &old);
        }
        let working = working.into_iter().take(most.saturating_sub(with_two));
        for node in broken.into_iter().chain(working) {
            self.create(node);
        }
    }

    /// The nodes that shall have a pod, with their numbers.
    fn wanted(&self) -> impl Iterator<Item = (usize, &NodePods)> {
        let nodes = self.nodes.iter().enumerate();
        nodes.filter(|(_, node)| node.eligibility == Eligibility::ShouldRun)
    }
}
