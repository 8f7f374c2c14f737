# Keeps the application of app.yaml busy, for at most ten minutes.
apiVersion: v1
kind: Pod
metadata:
  name: load
spec:
  restartPolicy: Never
  activeDeadlineSeconds: 600
  terminationGracePeriodSeconds: 1
  containers:
    - name: load
      image: busybox:1.37
      command: [sh, -c, "while true; do wget -q -O /dev/null http://shop:8000/work; done"]
