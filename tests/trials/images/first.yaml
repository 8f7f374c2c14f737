# Manifests as people bring them from Kubernetes, for tests/trials/images/run.
apiVersion: batch/v1
kind: Job
metadata: {name: pi}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - {name: pi, image: perl, command: [perl, -Mbignum=bpi, -le, print bpi(50)]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis}
spec:
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      containers:
        - name: redis
          image: redis
          ports: [{containerPort: 6379}]
          readinessProbe: {exec: {command: [redis-cli, ping]}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec:
  selector: {app: redis}
  ports: [{port: 6379}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: visit}
spec:
  template:
    spec:
      restartPolicy: Never
      runtimeClassName: bosun-image
      containers:
        - name: visit
          image: busybox
          command: [sh, -c]
          args: ['until wget -qO- nginx | grep Welcome && printf "PING\nQUIT\n" | nc redis 6379 | grep PONG; do sleep 1; done']
