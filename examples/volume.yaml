# Data that outlives its pods: a PersistentVolumeClaim, and a ReplicaSet whose pod counts how often it was started.
#
# Watch for: after `bosun delete pods -l app=counter`, `bosun logs rs/counter` shows a higher number, because the next pod runs on the
# same node and finds the same file. `bosun get pvc` shows which volume the claim has. Deleting the claim puts the data into the bin.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: counter
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Mi
---
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: counter
spec:
  replicas: 1
  selector:
    matchLabels:
      app: counter
  template:
    metadata:
      labels:
        app: counter
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: main
          command: ["sh", "-c", "echo >>/data/starts; echo start number $(wc -l </data/starts); exec sleep 1000000"]
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: counter
