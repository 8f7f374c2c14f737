# The mock driver. rig.py fills in the variables.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: mock.example.org}
spec: {attachRequired: true, podInfoOnMount: true}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: mock}
provisioner: mock.example.org
allowVolumeExpansion: true
---
apiVersion: v1
kind: Secret
metadata: {name: stage, namespace: kube-system}
stringData: {key: secret-for-stage}
---
apiVersion: v1
kind: Secret
metadata: {name: publish, namespace: kube-system}
stringData: {key: secret-for-publish}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: mock, namespace: kube-system}
spec:
  selector: {matchLabels: {app: mock}}
  template:
    metadata: {labels: {app: mock}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: driver
        image: none
        # The loop spares the trial the back-off after each kill.
        command: [sh, -c, "while :; do ${python} -B ${scripts}/driver.py ${work} $NODE; done"]
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        securityContext: {privileged: true}
        volumeMounts:
        - {name: registry, mountPath: "${work}/machine/kubelet/plugins_registry"}
        - {name: plugins, mountPath: "${work}/machine/kubelet/plugins", mountPropagation: Bidirectional}
        - {name: pods, mountPath: "${work}/machine/kubelet/pods", mountPropagation: Bidirectional}
      volumes:
      - {name: registry, hostPath: {path: "${work}/machine/kubelet/plugins_registry", type: Directory}}
      - {name: plugins, hostPath: {path: "${work}/machine/kubelet/plugins", type: Directory}}
      - {name: pods, hostPath: {path: "${work}/machine/kubelet/pods", type: Directory}}
