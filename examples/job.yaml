# One Job of one pod: says hello, works for about three seconds, says goodbye.
#
# Watch for: the pod going from Pending over Running to Succeeded, its lines as it writes them, and the Job's condition
# Complete at the end. The finished pod stays and keeps its output until the Job is deleted.
#
#   bosun run examples/job.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: hello
spec:
  backoffLimit: 2
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          command:
            - sh
            - -c
            - |
              echo "hello from $(uname -n)"
              for step in 1 2 3; do
                sleep 1
                echo "step $step of 3 done"
              done
              echo "goodbye"
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
