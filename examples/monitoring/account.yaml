# Lets Prometheus read /metrics, and nothing else. docs/operate/monitoring.md shows how it gets a token.
#
# Watch for:
#   kubectl auth can-i get /metrics --as system:serviceaccount:default:prometheus     answers yes
apiVersion: v1
kind: ServiceAccount
metadata:
  name: prometheus
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: prometheus
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:monitoring
subjects:
  - kind: ServiceAccount
    name: prometheus
    namespace: default
