metadata: {name: a, namespace: default, annotations: {bosun.dev/after: "b=failed"}}
spec:
  completions: 2
  completionMode: Indexed
  backoffLimitPerIndex: 1
  podFailurePolicy: {rules: [{action: Ignore, onExitCodes: {operator: In, values: [1]}}]}
  template:
    spec:
      restartPolicy: Never
      containers: [{name: c, image: i, resources: {requests: {cpu: 100m, memory: 1Gi}}}]
