# Three Jobs in order. `check` starts when `load` has succeeded, `alarm` only if `check` has failed.
# Watch for: `bosun get jobs` shows Waiting, `bosun describe job check` says for what. Had `check` succeeded, `alarm` would have failed with the
# reason AfterNotMet, without a pod. On Kubernetes, all three start at once.
apiVersion: batch/v1
kind: Job
metadata:
  name: load
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        command: [sh, -c, "echo loaded by attempt $BOSUN_ATTEMPT"]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: check
  annotations:
    bosun.dev/after: load
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        command: [sh, -c, "echo not as it should be; exit 1"]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: alarm
  annotations:
    bosun.dev/after: check=failed
    bosun.dev/start-deadline: 10m
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        command: [echo, "somebody should have a look"]
