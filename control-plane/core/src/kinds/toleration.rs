//! What tolerations cover.

use bosun_proto::core_v1::{Taint, Toleration};

/// The first of the tolerations that covers the taint. Source: Kubernetes' matching of taints: an empty effect covers every
/// effect; `Exists` covers every value and, with an empty key, every taint.
pub fn covering<'a>(tolerations: &'a [Toleration], taint: &Taint) -> Option<&'a Toleration> {
    tolerations.iter().find(|toleration| {
        let effect = toleration.effect.is_empty() || toleration.effect == taint.effect;
        let exists = toleration.operator == "Exists";
        let key = toleration.key == taint.key || (toleration.key.is_empty() && exists);
        effect && key && (exists || toleration.value == taint.value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_toleration_covers() {
        let taint = Taint {
            key: "disk".into(),
            value: "slow".into(),
            effect: "NoSchedule".into(),
            ..Taint::default()
        };
        // key, operator, value, effect
        let table = [
            ("disk", "Equal", "slow", "NoSchedule", true),
            ("disk", "", "slow", "", true),
            ("disk", "Equal", "fast", "NoSchedule", false),
            ("disk", "Equal", "slow", "NoExecute", false),
            ("disk", "Exists", "", "NoSchedule", true),
            ("", "Exists", "", "", true),
            ("", "Equal", "slow", "", false),
            ("", "Exists", "", "NoExecute", false),
            ("net", "Exists", "", "", false),
        ];
        for (key, operator, value, effect, expected) in table {
            let toleration = Toleration {
                key: key.into(),
                operator: operator.into(),
                value: value.into(),
                effect: effect.into(),
                toleration_seconds: None,
            };
            assert_eq!(
                covering(&[toleration], &taint).is_some(),
                expected,
                "{key} {operator} {value} {effect}"
            );
        }
        assert!(covering(&[], &taint).is_none());
    }
}
