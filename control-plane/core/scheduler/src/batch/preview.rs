//! Where a pod would go, for a question that must change nothing.

use bosun_proto::core_v1::Pod;

use super::Batch;

impl<'a> Batch<'a> {
    /// The node that the pod would get, if need be by preemption, or why it would wait. Assigns nothing.
    pub(crate) fn preview(&mut self, pod: &'a Pod) -> Result<&'a str, String> {
        let group = self.group_of(pod);
        let by_preemption = |batch: &mut Self| Some(batch.victims(group, pod, None, true)?.0);
        match self.node_now(group, pod).or_else(|| by_preemption(self)) {
            Some(node_index) => Ok(self.node_infos[node_index].name()),
            None => Err(self.why_not(group).clone()),
        }
    }
}
