//! StatefulSets whose pod `NAME-0` has the claim `data-NAME-0` at /data.

use serde_json::json;

use super::cluster::Cluster;

/// Starts a pod that fits the level `restricted`, and is paused when its lease expires. Its command is `program -c script`.
pub(super) fn start(cluster: &Cluster, name: &str, image: &str, program: &str, script: &str) {
    apply(cluster, name, image, program, script);
    cluster.bosun(&format!("rollout status statefulset/{name} --timeout 3m"));
}

/// Creates the StatefulSet of [`start`], and does not wait for its pod.
pub(super) fn apply(cluster: &Cluster, name: &str, image: &str, program: &str, script: &str) {
    let command = json!([program, "-c", script]);
    cluster.apply(&format!(
        "apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: {name}}}
spec:
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}, annotations: {{bosun.dev/on-node-loss: pause}}}}
    spec:
      runtimeClassName: bosun-image
      terminationGracePeriodSeconds: 1
      securityContext: {{runAsUser: 999, runAsNonRoot: true, seccompProfile: {{type: RuntimeDefault}}}}
      containers:
        - name: main
          image: {image}
          command: {command}
          volumeMounts: [{{name: data, mountPath: /data}}]
          securityContext: {{allowPrivilegeEscalation: false, capabilities: {{drop: [ALL]}}}}
          resources: {{requests: {{cpu: 10m}}, limits: {{memory: 200Mi}}}}
  volumeClaimTemplates:
    - {{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 10Mi}}}}}}}}"
    ));
}
