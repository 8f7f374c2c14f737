# Reports the failures of this namespace. Each message starts a Job of the suspended CronJob `alert`, which only prints it.
# Only Bosun knows the kind Notification.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: alert
spec:
  schedule: "@yearly"
  suspend: true
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: print
              image: busybox:1.37
              command: [sh, -c, 'echo "$BOSUN_MESSAGE"']
---
apiVersion: bosun.dev/v1
kind: Notification
metadata:
  name: alert
spec:
  cronJobName: alert
