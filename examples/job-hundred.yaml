# A hundred pieces of work of about three seconds, twelve at a time: enough to kill machines meanwhile.
#
# Watch for: `bosun get jobs -w` counts to 100/100 and not one further, whatever happens. When a node dies, its pods are given
# up after ten seconds, when they surely run nowhere any more, and their pieces are done elsewhere. Such a loss does not count
# towards backoffLimit; `bosun describe job hundred` says which node lost how many.
apiVersion: batch/v1
kind: Job
metadata:
  name: hundred
spec:
  completions: 100
  parallelism: 12
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          command: ["sh", "-c", "sleep 3; echo \"done on $(uname -n)\""]
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
