metadata: {name: a, namespace: default, labels: {a: b}}
spec:
  nodeSelector: {a: b}
  tolerations: [{key: k, operator: Exists, effect: NoExecute, tolerationSeconds: 5}]
  volumes: [{name: v, configMap: {name: m}}, {name: w, projected: {sources: [{secret: {name: s}}]}}]
  containers:
  - name: c
    image: i
    command: [sh, -c, "echo $(A)"]
    env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
    ports: [{containerPort: 80, hostPort: 80}]
    livenessProbe: {httpGet: {port: http, path: /}, periodSeconds: 1}
    volumeMounts: [{name: v, mountPath: /v, subPathExpr: $(A)}]
