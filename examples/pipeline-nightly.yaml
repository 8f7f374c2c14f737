# Four steps that run in order each night, share a claim, and pass on results. `load` fails the first time, to show a retry.
#
# Watch for: after `bosun trigger pipeline/extract`, `bosun history pipeline/extract` says that `load` has failed and `report` was skipped.
# `bosun retry pipeline/extract` runs those two, and `bosun logs cronjob/report` shows the results. On Kubernetes, all four start at once.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: nightly
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Mi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: extract
  annotations:
    bosun.dev/run-deadline: 6h
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: main
            command:
            - sh
            - -ec
            - |
              mkdir -p /data/$BOSUN_RUN
              seq 100 >/data/$BOSUN_RUN/orders
              wc -l </data/$BOSUN_RUN/orders >$BOSUN_STEP_OUTPUT
            volumeMounts: [{name: data, mountPath: /data}]
          volumes: [{name: data, persistentVolumeClaim: {claimName: nightly}}]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: transform
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    metadata:
      annotations:
        bosun.dev/after: extract
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: main
            command:
            - sh
            - -ec
            - |
              grep 7 /data/$BOSUN_RUN/orders >/data/$BOSUN_RUN/selected
            volumeMounts: [{name: data, mountPath: /data}]
          volumes: [{name: data, persistentVolumeClaim: {claimName: nightly}}]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: load
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    metadata:
      annotations:
        bosun.dev/after: transform
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: main
            command:
            - sh
            - -ec
            - |
              test -e /data/tried || { touch /data/tried; echo the database does not answer; exit 3; }
              wc -l </data/$BOSUN_RUN/selected >$BOSUN_STEP_OUTPUT
              rm -r /data/${BOSUN_RUN:?}
            volumeMounts: [{name: data, mountPath: /data}]
          volumes: [{name: data, persistentVolumeClaim: {claimName: nightly}}]
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    metadata:
      annotations:
        bosun.dev/after: load
    spec:
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: main
            command:
            - sh
            - -ec
            - |
              echo "$BOSUN_DUE_TIME: loaded $BOSUN_RESULT_LOAD of $BOSUN_RESULT_EXTRACT orders"
