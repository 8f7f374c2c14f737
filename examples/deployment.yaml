# Three pods of a web application, and what replaces them when there is a new version.
#
# Watch for: change VERSION below to "2" and apply the file again. A new pod starts, and only when it has been ready for two
# seconds is an old one stopped, and so on, so that there are always three. `bosun rollout status deploy/shop` follows this,
# `bosun rollout history deploy/shop` shows both versions, and `bosun rollout undo deploy/shop` goes back.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
  labels:
    app: shop
spec:
  replicas: 3
  minReadySeconds: 2
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          env:
            - name: VERSION
              value: "1"
          command:
            - sh
            - -c
            - |
              trap 'echo "version $VERSION: asked to stop"; exit 0' TERM
              echo "version $VERSION serves on $(uname -n)"
              while true; do
                sleep 1
              done
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
