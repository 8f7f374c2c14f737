# A pod on each node, which says every minute how full the disk is.
#
# Watch for: a node that joins later gets its pod at once. `bosun drain NODE` leaves the pod there, and on a cordoned node it
# is created again when it is deleted.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: disks
  labels:
    app: disks
spec:
  selector:
    matchLabels:
      app: disks
  template:
    metadata:
      labels:
        app: disks
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          env:
            - name: NODE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
          command:
            - sh
            - -c
            - |
              trap 'exit 0' TERM
              while true; do
                echo "$NODE: $(df -h / | tail -n 1)"
                sleep 60 & wait $!
              done
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
