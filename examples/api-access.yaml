# A chore that uses the API of its own cluster: kubectl in a Job, with a ServiceAccount that may do only this.
#
# Watch for: `bosun logs job/clean-up --all` lists the pods, the Job's own among them, and then says which failed pods were deleted.
# Nothing in the pod says where the server is or who the program is: that follows from serviceAccountName.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: janitor
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: janitor
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: janitor
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: janitor
subjects:
  - kind: ServiceAccount
    name: janitor
    namespace: default
---
apiVersion: batch/v1
kind: Job
metadata:
  name: clean-up
spec:
  template:
    spec:
      serviceAccountName: janitor
      restartPolicy: Never
      initContainers:
        - name: look
          image: registry.k8s.io/kubectl:v1.34.0
          command: [kubectl, get, pods]
      containers:
        - name: delete
          image: registry.k8s.io/kubectl:v1.34.0
          command: [kubectl, delete, pods, --field-selector=status.phase=Failed]
