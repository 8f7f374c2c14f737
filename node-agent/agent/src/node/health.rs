//! Whether containers can be started on this node. Reported as a condition of the Node, so that the control plane
//! keeps new pods away.

use bosun_proto::core_v1::NodeCondition;

/// The result of the previous check.
#[derive(Default)]
pub(crate) struct Health {
    had_problem: bool,
}

impl Health {
    /// The condition after another check. A single problem does not count: an engine that starts many pods may
    /// answer late. Source of the names: node-problem-detector of Kubernetes.
    pub(crate) fn condition(&mut self, problem: Option<String>) -> NodeCondition {
        let had_problem = std::mem::replace(&mut self.had_problem, problem.is_some());
        let (status, reason, message) = match problem.filter(|_| had_problem) {
            Some(problem) => ("True", "ContainerRuntimeUnhealthy", problem),
            None => (
                "False",
                "ContainerRuntimeIsHealthy",
                "containers can be started".to_owned(),
            ),
        };
        NodeCondition {
            r#type: "ContainerRuntimeUnhealthy".to_owned(),
            status: status.to_owned(),
            reason: reason.to_owned(),
            message,
            ..NodeCondition::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_counts_when_it_is_found_twice_in_a_row() {
        let mut health = Health::default();
        let mut look = |problem: Option<&str>| {
            let condition = health.condition(problem.map(str::to_owned));
            (condition.status == "True").then_some(condition.message)
        };
        assert_eq!(look(Some("late")), None);
        assert_eq!(look(None), None);
        assert_eq!(look(Some("late")), None);
        assert_eq!(look(Some("gone")).as_deref(), Some("gone"));
        assert_eq!(look(None), None, "it is over at once");
    }
}
