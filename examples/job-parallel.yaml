# Six pieces of work, two at a time, each knowing which one it is.
#
# Watch for: never more than two pods running, the indexes 0 to 5 started in order, `status.completedIndexes` growing to
# 0-5, and a limit: if the whole is not done after 30 seconds the Job fails with DeadlineExceeded and what runs is stopped.
# To see that, set activeDeadlineSeconds to 2.
apiVersion: batch/v1
kind: Job
metadata:
  name: six-pieces
spec:
  completions: 6
  parallelism: 2
  completionMode: Indexed
  activeDeadlineSeconds: 30
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          command:
            - sh
            - -c
            - |
              echo "piece $JOB_COMPLETION_INDEX begins"
              sleep 1
              echo "piece $JOB_COMPLETION_INDEX is done"
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
