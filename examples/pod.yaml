# A single pod, made by hand and owned by nobody.
#
# Watch for: it runs once and ends as Succeeded. Nothing replaces it when it fails, is deleted, or its node dies; what must
# survive that is a Job or a ReplicaSet. The variables show what a pod may know about itself.
apiVersion: v1
kind: Pod
metadata:
  name: lone
  labels:
    app: lone
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 5
  containers:
    - name: main
      command: ["sh", "-c"]
      args:
        - |
          echo "I am $POD_NAME in $POD_NAMESPACE on $NODE_NAME"
          echo "$GREETING"
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: GREETING
          value: "hello from $(POD_NAME)"
      resources:
        requests:
          cpu: 50m
          memory: 16Mi
