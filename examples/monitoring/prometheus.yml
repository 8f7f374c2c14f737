# Prometheus for a cluster of Bosun. It works as it is with `bosun up` on this machine, if the same user runs both:
#
#   prometheus --config.file=examples/monitoring/prometheus.yml --storage.tsdb.path=/tmp/prometheus
#
# docs/operate/monitoring.md says what to change for other servers and users.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

scrape_configs:
  - job_name: bosun
    static_configs:
      # All servers of the cluster. Whichever leads also tells about nodes, pods and Jobs.
      - targets: ["127.0.0.1:7600"]

    # If another user runs Prometheus:
    # authorization: {credentials_file: bosun-token}

    # For servers on other machines:
    # scheme: https
    # tls_config: {ca_file: bosun-ca.crt, server_name: bosun.internal}

    metric_relabel_configs:
      # Dashboards and alerts for Kubernetes expect these labels.
      - {source_labels: [__name__], regex: "kube_.+", target_label: job, replacement: kube-state-metrics}
      - {source_labels: [__name__], regex: "(container|node)_.+", target_label: job, replacement: kubelet}
      - {source_labels: [__name__], regex: "container_.+", target_label: metrics_path, replacement: /metrics/cadvisor}
