# Six pods that run until they are stopped, for a cluster of several nodes.
#
# Watch for: they are spread over the nodes (`bosun get pods -o wide`). When a node dies, its share is running on the others
# about three seconds later; when it comes back, what it still runs of them is surplus and is stopped.
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: six
  labels:
    app: six
spec:
  replicas: 6
  selector:
    matchLabels:
      app: six
  template:
    metadata:
      labels:
        app: six
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          command: ["sh", "-c", "trap 'exit 0' TERM; echo \"serving on $(uname -n)\"; while true; do sleep 1; done"]
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
