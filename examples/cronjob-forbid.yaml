# A Job that takes 90 seconds, due every 60, of which only one may run at a time.
#
# Watch for: the Job of the next minute does not start while the first still runs (an Event JobAlreadyActive says so), and
# starts as soon as that one has ended, half a minute late. Nothing is ever stopped.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: one-at-a-time
spec:
  schedule: "*/1 * * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 2
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: main
              command: ["sh", "-c", "echo begins; sleep 90; echo ends"]
              resources:
                requests:
                  cpu: 50m
                  memory: 16Mi
