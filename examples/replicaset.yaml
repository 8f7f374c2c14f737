# Three pods that run until they are stopped.
#
# Watch for two different things:
# - Kill a container's process on its node: the same pod starts it again in place, RESTARTS goes up by one.
# - Delete a pod: it gets SIGTERM and ends, and another pod with a new name takes its place.
# `bosun scale rs/web --replicas=5` adds two, `--replicas=1` stops four.
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: web
  labels:
    app: web
spec:
  replicas: 3
  selector:
    matchLabels:
      app: web
  template:
    metadata:
      labels:
        app: web
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          command:
            - sh
            - -c
            - |
              trap 'echo "asked to stop"; exit 0' TERM
              echo "serving on $(uname -n)"
              while true; do
                sleep 1
              done
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
