# Settings, a secret, and how much a ReplicaSet matters: a ConfigMap, a Secret, a PriorityClass, a PodDisruptionBudget and a
# Lease beside three pods.
#
# Watch for: `bosun logs rs/shop` shows what the pods were told, `bosun describe secret shop-password` says how long the password is
# and not what it is, `bosun get pods -o yaml` shows that the pods got the priority of their class, and `bosun drain` ends them one by
# one, since two must stay ready.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: shop
value: 1000
description: Goes before what has no class.
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-settings
data:
  currency: EUR
  shelves.txt: |
    bread
    butter
---
apiVersion: v1
kind: Secret
metadata:
  name: shop-password
stringData:
  password: open sesame
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  minAvailable: 2
  selector:
    matchLabels:
      app: shop
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: shop-keeper
spec:
  holderIdentity: nobody-yet
  leaseDurationSeconds: 15
---
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: shop
spec:
  replicas: 3
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      priorityClassName: shop
      terminationGracePeriodSeconds: 5
      containers:
        - name: main
          command: ["sh", "-c", "trap 'exit 0' TERM; echo prices are in $CURRENCY; while true; do sleep 1; done"]
          env:
            - name: CURRENCY
              valueFrom:
                configMapKeyRef:
                  name: shop-settings
                  key: currency
            - name: PASSWORD
              valueFrom:
                secretKeyRef:
                  name: shop-password
                  key: password
          resources:
            requests:
              cpu: 50m
              memory: 16Mi
