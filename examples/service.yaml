# A Job that reaches a Deployment by the name of its Service. Both run from the image busybox.
#
# Watch for: `bosun run examples/service.yaml` prints the name of the pod that has answered. In a cluster, `bosun describe
# service web` lists the backends.
apiVersion: v1
kind: Service
metadata:
  name: web
spec:
  selector:
    app: web
  ports:
    - port: 8000
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  selector:
    matchLabels:
      app: web
  template:
    metadata:
      labels:
        app: web
    spec:
      containers:
        - name: main
          image: busybox
          command: ["sh", "-c", "pages=`mktemp -d`; trap 'rm -r $pages; exit' TERM; echo hello from $HOSTNAME >$pages/index.html; busybox httpd -f -p 8081 -h $pages & wait"]
          ports:
            - name: http
              containerPort: 8081
          readinessProbe:
            periodSeconds: 1
            tcpSocket:
              port: http
---
apiVersion: batch/v1
kind: Job
metadata:
  name: visit
spec:
  activeDeadlineSeconds: 60
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          image: busybox
          command: ["sh", "-c", "until busybox wget -qO- http://web:8000; do sleep 1; done"]
