//! The tolerations that a DaemonSet adds to its pods.

use bosun_controllers::daemon_set::add_tolerations;
use bosun_proto::core_v1::{PodSpec, Toleration};

#[test]
fn a_daemon_outlasts_trouble_even_if_its_template_gives_up_earlier() {
    let unreachable = Toleration {
        key: "node.kubernetes.io/unreachable".into(),
        operator: "Exists".into(),
        effect: "NoExecute".into(),
        toleration_seconds: Some(5),
        ..Toleration::default()
    };
    let mut spec = PodSpec {
        tolerations: vec![unreachable].into(),
        ..PodSpec::default()
    };
    add_tolerations(&mut spec);
    assert_eq!(spec.tolerations.len(), 6);
    assert!(spec.tolerations.iter().all(|it| it.toleration_seconds.is_none()));
    let once = spec.clone();
    add_tolerations(&mut spec);
    assert_eq!(spec, once);
    spec.host_network = true;
    add_tolerations(&mut spec);
    assert_eq!(spec.tolerations.len(), 7);
}
