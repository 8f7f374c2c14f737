apiVersion: v1
kind: Namespace
metadata: {name: team}
---
apiVersion: v1
kind: Node
metadata: {name: n2, labels: {kubernetes.io/hostname: n2, zone: a}}
spec: {taints: [{key: example.com/a, value: b, effect: NoSchedule}]}
status:
  capacity: {cpu: 4, memory: 8Gi, pods: 10}
  conditions: [{type: Ready, status: 'True'}]
---
apiVersion: v1
kind: Pod
metadata:
  name: pod
  labels: {app: a}
  annotations: {bosun.dev/on-node-loss: stop}
spec:
  restartPolicy: OnFailure
  tolerations: [{key: example.com/a, operator: Exists, effect: NoExecute, tolerationSeconds: 5}]
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: NotIn, values: [b]}]}]
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 5, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: a}}}}
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: a}}}
  volumes:
  - {name: v, emptyDir: {}}
  - {name: c, configMap: {name: config, items: [{key: app, path: app}]}}
  - {name: d, downwardAPI: {items: [{path: p, fieldRef: {fieldPath: metadata.labels}}]}}
  initContainers:
  - {name: side, image: busybox, command: [sh], restartPolicy: Always, startupProbe: {exec: {command: ['true']}}}
  containers:
  - name: main
    image: busybox
    command: [sh]
    ports: [{containerPort: 80, hostPort: 80, name: web}]
    env: [{name: A, value: b}, {name: B, valueFrom: {secretKeyRef: {name: secret, key: app}}}]
    resources: {requests: {cpu: 100m}, limits: {memory: 1Gi}}
    volumeMounts: [{name: v, mountPath: /v}]
    livenessProbe: {httpGet: {port: web}, periodSeconds: 5}
    lifecycle: {preStop: {sleep: {seconds: 1}}}
---
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: replicas}
spec:
  replicas: 3
  selector: {matchLabels: {app: r}}
  template:
    metadata: {labels: {app: r}}
    spec: {containers: [{name: main, image: busybox, command: [sh]}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: deployment}
spec:
  replicas: 3
  minReadySeconds: 5
  revisionHistoryLimit: 2
  strategy: {rollingUpdate: {maxSurge: 50%, maxUnavailable: 1}}
  selector: {matchLabels: {app: d}}
  template:
    metadata: {labels: {app: d}}
    spec: {containers: [{name: main, image: busybox, command: [sh], ports: [{containerPort: 80}]}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: stateful}
spec:
  replicas: 3
  serviceName: stateful
  podManagementPolicy: Parallel
  minReadySeconds: 1
  ordinals: {start: 1}
  updateStrategy: {rollingUpdate: {partition: 1, maxUnavailable: 50%}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Delete}
  selector: {matchLabels: {app: s}}
  template:
    metadata: {labels: {app: s}}
    spec: {containers: [{name: main, image: busybox, command: [sh], volumeMounts: [{name: data, mountPath: /data}]}]}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: daemons}
spec:
  minReadySeconds: 1
  updateStrategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app: e}}
  template:
    metadata: {labels: {app: e}}
    spec: {containers: [{name: main, image: busybox, command: [sh]}]}
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: stateful-1, labels: {app: s}}
revision: 1
data: {spec: {template: {$patch: replace, spec: {containers: [{name: main, image: busybox}]}}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: job, annotations: {bosun.dev/start-deadline: 10m}}
spec:
  completionMode: Indexed
  completions: 4
  parallelism: 2
  backoffLimitPerIndex: 1
  maxFailedIndexes: 2
  podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}
  successPolicy: {rules: [{succeededIndexes: '0-2', succeededCount: 2}]}
  template:
    metadata: {labels: {app: j}}
    spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: [sh], resources: {requests: {cpu: 1}}}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: cron, annotations: {bosun.dev/catch-up: all, bosun.dev/on-overlap: queue=2}}
spec:
  schedule: '* * * * *'
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 100
  jobTemplate:
    spec:
      ttlSecondsAfterFinished: 5
      template: {spec: {restartPolicy: OnFailure, containers: [{name: main, image: busybox, command: [sh]}]}}
---
apiVersion: v1
kind: Event
metadata: {name: event}
involvedObject: {kind: Pod, namespace: default, name: pod}
reason: Started
type: Normal
count: 3
firstTimestamp: '2026-01-01T00:00:00Z'
lastTimestamp: '2026-01-01T00:00:00Z'
---
apiVersion: v1
kind: ConfigMap
metadata: {name: config}
data: {app: a}
binaryData: {b: AAEC}
---
apiVersion: v1
kind: Secret
metadata: {name: secret}
data: {app: aHVudGVyMg==}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: high}
value: 1000
globalDefault: true
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: budget}
spec: {minAvailable: 50%, selector: {matchLabels: {app: r}}}
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: lease}
spec: {holderIdentity: me, leaseDurationSeconds: 15, renewTime: '2026-01-01T00:00:00.000001Z'}
---
apiVersion: bosun.dev/v1
kind: Credential
metadata:
  name: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  ownerReferences: [{apiVersion: bosun.dev/v1, kind: User, name: alice, uid: 9d9c9b2e-0000-4000-8000-000000000001}]
invitation: alice-x
---
apiVersion: bosun.dev/v1
kind: Invitation
metadata: {name: alice-x}
user: alice
secretHash: 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
singleUse: true
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: role}
rules: [{apiGroups: [''], resources: [pods], resourceNames: [pod], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: 'system:role', labels: {in: all}}
rules: [{nonResourceURLs: [/version], verbs: [get]}]
aggregationRule: {clusterRoleSelectors: [{matchLabels: {in: all}}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: binding}
roleRef: {kind: Role, name: role}
subjects: [{kind: User, name: alice}, {kind: ServiceAccount, name: robot}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: binding}
roleRef: {kind: ClusterRole, name: 'system:role'}
subjects: [{kind: Group, name: devs}]
---
apiVersion: bosun.dev/v1
kind: LoadedImage
metadata: {name: 'app:1'}
spec: {sha256: abababababababababababababababababababababababababababababababab, sizeBytes: 1}
---
apiVersion: bosun.dev/v1
kind: Notification
metadata: {name: team}
spec: {secretName: team-chat, format: Slack}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: claim}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  selector: {matchLabels: {disk: fast}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume, labels: {disk: fast}}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /disks/1}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n1]}]}]}}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: class, annotations: {storageclass.kubernetes.io/is-default-class: 'true'}}
provisioner: bosun.dev/local
allowVolumeExpansion: true
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer, selector: {app: web}, ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web, labels: {kubernetes.io/service-name: web}}
addressType: IPv4
endpoints: [{addresses: [192.0.2.1]}]
ports: [{port: 80}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: proxy}
spec: {controller: example.com/proxy}
---
apiVersion: v1
kind: ReplicationController
metadata: {name: older}
spec: {template: {metadata: {labels: {app: older}}, spec: {containers: [{name: main, image: busybox, command: [sleep]}]}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: older}
spec: {scaleTargetRef: {apiVersion: v1, kind: ReplicationController, name: older}, minReplicas: 2, maxReplicas: 3}
---
apiVersion: v1
kind: PodTemplate
metadata: {name: template}
template: {spec: {containers: [{name: main, image: busybox}]}}
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: vm}
handler: kata
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1.example.com}
spec: {group: example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1, service: {namespace: a, name: b}}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttachment
metadata: {name: disk}
spec: {attacher: disks.example.com, nodeName: n1, source: {persistentVolumeName: disk}}
---
apiVersion: storage.k8s.io/v1
kind: CSIStorageCapacity
metadata: {name: free}
storageClassName: fast
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: pools.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Pool, plural: pools}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: policy}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [example.com], apiVersions: [v1], operations: [CREATE], resources: [pools]}]}
  validations: [{expression: 'true'}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: policy}
spec: {policyName: policy, validationActions: [Deny]}
