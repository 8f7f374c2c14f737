# Three workloads that prefer node-1, each with another policy for the loss of that node (docs/guides/lost-node.md).
#
# Watch for: when node-1 dies, `web` is replaced after 3 s and `report` after 10 s. `db` waits for its node.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata:
      labels: {app: web}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]}
      containers:
        - name: main
          command: [sh, -c, "trap exit TERM; sleep 3600 & wait"]
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec:
  template:
    metadata:
      labels: {app: report}
    spec:
      restartPolicy: Never
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]}
      containers:
        - name: main
          command: [sh, -c, "trap exit TERM; sleep 3600 & wait"]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata:
      labels: {app: db}
      # A pod with a local volume gets this policy by default.
      annotations: {bosun.dev/on-node-loss: wait}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node-1]}]}
      containers:
        - name: main
          command: [sh, -c, "trap exit TERM; sleep 3600 & wait"]
