# The namespace and the role for docs/guides/deploy-from-ci.md. An administrator applies this file once.
#
# Watch for: the role is enough to apply app.yaml, follow its rollout and undo it. It allows no deletion and no `exec`.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: deployer}
rules:
  - {apiGroups: [apps], resources: [deployments], verbs: [get, list, watch, create, patch]}
  - {apiGroups: [""], resources: [services], verbs: [get, create, patch]}
  # `bosun rollout` finds earlier revisions in ReplicaSets, and the reason for a stalled rollout in pods.
  - {apiGroups: [apps], resources: [replicasets], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
