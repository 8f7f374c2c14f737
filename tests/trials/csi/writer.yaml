# A disk, and a pod that appends records to it. rig.py fills in the variables.
apiVersion: v1
kind: PersistentVolume
metadata: {name: "${name}"}
spec:
  storageClassName: mock
  capacity: {storage: 16Mi}
  accessModes: [ReadWriteOnce]
  mountOptions: [noatime]
  csi:
    driver: mock.example.org
    volumeHandle: ${name}
    fsType: ext4
    volumeAttributes: {tier: fast}
    nodeStageSecretRef: {name: stage, namespace: kube-system}
    nodePublishSecretRef: {name: publish, namespace: kube-system}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: "${name}"}
spec:
  storageClassName: mock
  volumeName: ${name}
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 16Mi}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: "${name}"}
spec:
  selector: {matchLabels: {app: "${name}"}}
  template:
    metadata: {labels: {app: "${name}"}}
    spec:
      terminationGracePeriodSeconds: 1
      # Only the fsGroup lets this user write.
      securityContext: {runAsUser: 1000, fsGroup: 2000}
      containers:
      - name: writer
        image: none
        command: [sh, -ec]
        # After each acknowledged record, the kernel is left with a write to the same page.
        args:
        - |
          cd ${work}/data
          while :; do
            read -r id </proc/sys/kernel/random/uuid
            echo $NODE $id >>records
            sync records
            echo $NODE $id >>${work}/${name}.acknowledged
            echo pending >>records
            sleep 0.2
          done
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        volumeMounts: [{name: data, mountPath: "${work}/data"}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: "${name}"}}]
