# Dumps the database of database.yaml every night, and keeps the dumps for two weeks.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dumps
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dump
spec:
  schedule: "30 2 * * *"
  timeZone: UTC
  jobTemplate:
    spec:
      backoffLimit: 1
      # Without a deadline, a dump that hangs would never fail, and cause no alert.
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          securityContext: {runAsUser: 999, runAsGroup: 999}
          # The first run decides where the volume is. Prefer a node without the database.
          affinity:
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
                - weight: 100
                  podAffinityTerm:
                    topologyKey: kubernetes.io/hostname
                    labelSelector:
                      matchLabels: {app: postgres}
          containers:
            - name: dump
              image: postgres:17
              env:
                - {name: PGCONNECT_TIMEOUT, value: "10"}
                - name: PGPASSWORD
                  valueFrom:
                    secretKeyRef: {name: postgres, key: password}
              workingDir: /dumps
              command:
                - bash
                - -ec
                - |
                  name=$(date +%FT%H%M%S).dump
                  partial=$HOSTNAME.partial
                  trap 'rm -f "$partial"' EXIT
                  pg_dump --host=postgres --format=custom --file="$partial" postgres
                  mv "$partial" "$name"
                  ln -f "$name" latest.dump
                  sync .
                  find . -maxdepth 1 \( -name '*.dump' -o -name '*.partial' \) -mtime +13 -delete
                  echo "wrote $name"
              volumeMounts:
                - {name: dumps, mountPath: /dumps}
          volumes:
            - name: dumps
              persistentVolumeClaim: {claimName: dumps}
