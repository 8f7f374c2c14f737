# A Job every minute.
#
# Watch for: a new Job at each full minute, named after the CronJob and the minute it was due (minutes since 1970); after
# the fourth, the oldest finished one goes, since three are kept by default. `bosun get cronjobs` shows the last and the
# next time. To run it at once, without waiting: bosun create job now --from=cronjob/every-minute
apiVersion: batch/v1
kind: CronJob
metadata:
  name: every-minute
spec:
  schedule: "*/1 * * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: main
              command: ["sh", "-c", "echo \"it is $(date)\""]
              resources:
                requests:
                  cpu: 50m
                  memory: 16Mi
