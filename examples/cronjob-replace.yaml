# A Job that takes 90 seconds, due every 60, where a new one ends the old one.
#
# Watch for: at each full minute the running Job is deleted with its pod, which gets SIGTERM and says so, and a new Job
# begins. So none ever comes to its end, and there is never a finished Job to keep.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: newest-wins
spec:
  schedule: "*/1 * * * *"
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          terminationGracePeriodSeconds: 5
          containers:
            - name: main
              command:
                - sh
                - -c
                - |
                  trap 'echo "a newer one takes over"; exit 0' TERM
                  echo begins
                  second=0
                  while [ "$second" -lt 90 ]; do
                    sleep 1
                    second=$((second + 1))
                  done
                  echo ends
              resources:
                requests:
                  cpu: 50m
                  memory: 16Mi
