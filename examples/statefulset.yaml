# Two pods that keep their names and their data: ledger-0 and ledger-1. Each could be a member of a database.
#
# Watch for: ledger-1 starts when ledger-0 is ready. After `bosun delete pod ledger-1`, it comes back under its name, and its
# output shows a higher start number, because it finds the same file. It comes only when the old one has ended, so two pods of
# one name never run at once. With a new VERSION, ledger-1 is replaced first, and ledger-0 when ledger-1 is ready again.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ledger
  labels:
    app: ledger
spec:
  replicas: 2
  selector:
    matchLabels:
      app: ledger
  template:
    metadata:
      labels:
        app: ledger
    spec:
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          env:
            - name: VERSION
              value: "1"
            - name: NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          command:
            - sh
            - -c
            - |
              trap 'echo "$NAME: asked to stop"; exit 0' TERM
              echo >>/data/starts
              echo "$NAME: version $VERSION, start number $(wc -l </data/starts)"
              while true; do
                sleep 1
              done
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Mi
