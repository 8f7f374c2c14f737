# A Job, a ReplicaSet and a CronJob in one file.
#
# Watch for: the Job finishes and stays finished, the ReplicaSet's pods keep running, and the CronJob adds a Job at each full
# minute, all at the same time. `bosun get jobs,rs,cronjobs,pods` shows the four kinds one below the other.
apiVersion: batch/v1
kind: Job
metadata:
  name: mixed-once
  labels:
    part-of: mixed
spec:
  completions: 3
  parallelism: 3
  template:
    spec:
      restartPolicy: OnFailure
      containers:
        - name: main
          command: ["sh", "-c", "echo working; sleep 2; echo done"]
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
---
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: mixed-always
  labels:
    part-of: mixed
spec:
  replicas: 2
  selector:
    matchLabels:
      app: mixed-always
  template:
    metadata:
      labels:
        app: mixed-always
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          command: ["sh", "-c", "trap 'exit 0' TERM; echo up; while true; do sleep 1; done"]
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: mixed-each-minute
  labels:
    part-of: mixed
spec:
  schedule: "*/1 * * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: OnFailure
          containers:
            - name: main
              command: ["sh", "-c", "echo tick at $(date +%H:%M)"]
              resources:
                requests:
                  cpu: 50m
                  memory: 16Mi
