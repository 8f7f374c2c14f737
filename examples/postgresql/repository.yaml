# A restic repository on a claim, which pods on all nodes reach at rest:http://repository:8000/. It needs the Secret `backups` of
# docs/guides/postgresql.md.
apiVersion: v1
kind: Service
metadata:
  name: repository
spec:
  selector: {app: repository}
  ports:
    - port: 8000
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: repository
spec:
  serviceName: repository
  selector:
    matchLabels: {app: repository}
  template:
    metadata:
      labels: {app: repository}
    spec:
      # The first pod decides where the volume is. Prefer a node without the database.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: postgres}
      containers:
        - name: rclone
          image: rclone/rclone:1
          args: [serve, restic, "--addr=:8000", /data]
          env:
            - name: RCLONE_USER
              valueFrom:
                secretKeyRef: {name: backups, key: RESTIC_REST_USERNAME}
            - name: RCLONE_PASS
              valueFrom:
                secretKeyRef: {name: backups, key: RESTIC_REST_PASSWORD}
          ports:
            - containerPort: 8000
          readinessProbe:
            tcpSocket: {port: 8000}
            periodSeconds: 2
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
