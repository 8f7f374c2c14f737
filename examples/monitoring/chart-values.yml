# Values for the chart prometheus-community/prometheus 29. By default it scrapes the kubelet's port, which Bosun's nodes do not have.
scrapeConfigs:
  kubernetes-nodes: &through_servers
    tls_config: {insecure_skip_verify: false}
    relabel_configs:
      - {action: labelmap, regex: __meta_kubernetes_node_label_(.+)}
      - {source_labels: [__metrics_path__], target_label: metrics_path}
      - {source_labels: [__meta_kubernetes_node_name], target_label: node}
      - {target_label: __address__, replacement: "kubernetes.default.svc:443"}
      - {source_labels: [node, metrics_path], regex: (.+);(.+), target_label: __metrics_path__, replacement: /api/v1/nodes/$1/proxy$2}
  kubernetes-nodes-cadvisor: *through_servers
  # The leader reports these metrics too, so sums would count them twice.
  kubernetes-api-servers:
    metric_relabel_configs:
      - {source_labels: [__name__], regex: (container|kubelet)_.+, action: drop}

# The leader has its metrics.
kube-state-metrics: {enabled: false}

extraManifests:
  - |
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: {name: "{{ .Release.Name }}-node-proxy"}
    rules: [{apiGroups: [""], resources: [nodes/proxy], verbs: [get]}]
  - |
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: {name: "{{ .Release.Name }}-node-proxy"}
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{ .Release.Name }}-node-proxy"}
    subjects:
      - kind: ServiceAccount
        name: {{ include "prometheus.serviceAccountName.server" . }}
        namespace: {{ include "prometheus.namespace" . }}
