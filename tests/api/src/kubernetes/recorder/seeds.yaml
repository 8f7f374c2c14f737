# Small valid objects from which field_cases.py derives its cases.
#
# `base` is the least that the kind needs. Each of `seeds` is merged into it (lists by position), and then each field in
# and beside what the seed sets gets many values. The first seed of each kind is empty, so that the base is varied too.
Pod:
  base: {spec: {containers: [{name: c, image: "i:1", command: [sleep]}], schedulerName: nobody}}
  seeds:
  - {}
  - metadata: {labels: {a: b}, annotations: {a: b}, finalizers: [example.com/f], ownerReferences: [{apiVersion: example.com/v1, kind: Thing, name: o, uid: u, controller: true}]}
  - spec: {initContainers: [{name: i, image: "i:1"}]}
  - spec: {initContainers: [{name: i, image: "i:1", restartPolicy: Always, startupProbe: {exec: {command: [a]}}, lifecycle: {preStop: {exec: {command: [a]}}}}]}
  - spec: {containers: [{ports: [{name: http, containerPort: 80, hostPort: 8080}]}]}
  - spec: {hostNetwork: true, containers: [{ports: [{containerPort: 80}]}]}
  - spec: {containers: [{env: [{name: A, value: b}]}]}
  - spec: {containers: [{env: [{name: A, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}]}
  - spec: {containers: [{env: [{name: A, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}, {name: B, valueFrom: {resourceFieldRef: {resource: limits.memory}}}]}]}
  - spec: {containers: [{env: [{name: A, valueFrom: {configMapKeyRef: {name: m, key: k}}}, {name: B, valueFrom: {secretKeyRef: {name: m, key: k}}}]}]}
  - spec: {containers: [{envFrom: [{configMapRef: {name: m}}, {secretRef: {name: s}}]}]}
  - spec: {containers: [{resources: {requests: {cpu: 500m, memory: 1Mi}, limits: {cpu: "2", memory: 2Gi}}}]}
  - spec: {containers: [{resources: {limits: {example.com/gpu: "1", ephemeral-storage: 1Gi}}}]}
  - spec: {containers: [{resources: {limits: {hugepages-2Mi: 4Mi, memory: 1Gi}}}]}
  - spec: {resources: {requests: {cpu: "1"}, limits: {cpu: "2"}}, containers: [{resources: {requests: {cpu: 500m}}}]}
  - spec: {containers: [{resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]}]}
  - spec: {containers: [{restartPolicy: Never, restartPolicyRules: [{action: Restart, exitCodes: {operator: In, values: [1]}}]}]}
  - spec: {containers: [{livenessProbe: {httpGet: {port: 80, httpHeaders: [{name: A, value: b}]}}}]}
  - spec: {containers: [{readinessProbe: {tcpSocket: {port: 80}}}]}
  - spec: {containers: [{startupProbe: {grpc: {port: 80}}}]}
  - spec: {containers: [{lifecycle: {postStart: {httpGet: {port: 80}}, preStop: {sleep: {seconds: 5}}}}]}
  - spec: {containers: [{securityContext: {capabilities: {add: [NET_ADMIN], drop: [ALL]}, allowPrivilegeEscalation: false, seccompProfile: {type: RuntimeDefault}}}]}
  - spec: {securityContext: {supplementalGroups: [1], sysctls: [{name: kernel.shm_rmid_forced, value: "1"}], seccompProfile: {type: Localhost, localhostProfile: p}, appArmorProfile: {type: Localhost, localhostProfile: p}, seLinuxOptions: {level: s0}}}
  - spec: {os: {name: linux}, securityContext: {windowsOptions: null}, hostUsers: false}
  - spec: {volumes: [{name: v, emptyDir: {}}], containers: [{volumeMounts: [{name: v, mountPath: /v}]}]}
  - spec: {volumes: [{name: v, hostPath: {path: /x}}]}
  - spec: {volumes: [{name: v, configMap: {name: m, items: [{key: k, path: p}]}}]}
  - spec: {volumes: [{name: v, secret: {secretName: s, items: [{key: k, path: p}]}}]}
  - spec: {volumes: [{name: v, downwardAPI: {items: [{path: p, fieldRef: {fieldPath: metadata.labels}}, {path: q, resourceFieldRef: {containerName: c, resource: limits.cpu}}]}}]}
  - spec: {serviceAccountName: s, volumes: [{name: v, projected: {sources: [{serviceAccountToken: {path: t}}, {configMap: {name: m, items: [{key: k, path: p}]}}, {secret: {name: s}}]}}]}
  - spec: {volumes: [{name: v, persistentVolumeClaim: {claimName: p}}], containers: [{volumeDevices: [{name: v, devicePath: /dev/x}]}]}
  - spec: {volumes: [{name: v, nfs: {server: s, path: /p}}]}
  - spec: {volumes: [{name: v, csi: {driver: d}}, {name: w, image: {reference: "i:1"}}]}
  - spec: {volumes: [{name: v, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}]}
  - spec: {nodeSelector: {a: b}, tolerations: [{key: k, operator: Equal, value: v, effect: NoExecute}]}
  - spec: {affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: k, operator: In, values: [v]}], matchFields: [{key: metadata.name, operator: In, values: [n]}]}]}}}}
  - spec: {affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: k, operator: Gt, values: ["1"]}]}}]}}}
  - metadata: {labels: {l: m}}
    spec: {affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: z, namespaces: [n], matchLabelKeys: [l], labelSelector: {matchLabels: {x: y}}}]}}}
  - spec: {affinity: {podAntiAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: z, namespaceSelector: {matchExpressions: [{key: k, operator: Exists}]}}}]}}}
  - spec: {topologySpreadConstraints: [{maxSkew: 1, topologyKey: z, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {x: y}}}]}
  - spec: {dnsPolicy: None, dnsConfig: {nameservers: [192.0.2.1], searches: [a.b], options: [{name: ndots, value: "2"}]}, hostAliases: [{ip: 192.0.2.1, hostnames: [h]}]}
  - spec: {imagePullSecrets: [{name: s}], readinessGates: [{conditionType: a.b/c}], schedulingGates: [{name: g}]}
  - spec: {resourceClaims: [{name: r, resourceClaimName: r}], containers: [{resources: {claims: [{name: r}]}}]}
Deployment:
  base: &workload
    spec:
      selector: {matchLabels: {app: x}}
      template: {metadata: {labels: {app: x}}, spec: {containers: [{name: c, image: "i:1", command: [sleep]}], schedulerName: nobody}}
  quiet: &none {spec: {replicas: 0}} # merged in where the object is stored, so that nothing happens
  seeds:
  - {}
  - spec: {strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}, minReadySeconds: 1}
  - spec: {strategy: {type: Recreate}, selector: {matchExpressions: [{key: app, operator: In, values: [x]}]}}
ReplicaSet:
  base: *workload
  quiet: *none
  seeds: [{}]
StatefulSet:
  base: *workload
  quiet: *none
  seeds:
  - {}
  - spec: {updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}, ordinals: {start: 1}, persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}}
  - spec: {volumeClaimTemplates: [{metadata: {name: d}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}], template: {spec: {containers: [{volumeMounts: [{name: d, mountPath: /d}]}]}}}
DaemonSet:
  base: *workload
  seeds:
  - {}
  - spec: {updateStrategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}
  - spec: {updateStrategy: {type: OnDelete}}
Job:
  base:
    spec: &job
      template: {spec: {containers: [{name: c, image: "i:1", command: [sleep]}], restartPolicy: Never, schedulerName: nobody}}
  quiet: {spec: {parallelism: 0}}
  seeds:
  - {}
  - spec: {completionMode: Indexed, completions: 5, backoffLimitPerIndex: 1, maxFailedIndexes: 2, successPolicy: {rules: [{succeededIndexes: 0-2, succeededCount: 2}]}}
  - spec: {podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [1, 3]}}, {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}]}}
  - spec: {manualSelector: true, selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}}}
  - spec: {suspend: true, template: {spec: {nodeSelector: {a: b}, tolerations: [{operator: Exists}]}}}
CronJob:
  base: {spec: {schedule: "0 0 1 7 *", jobTemplate: {spec: *job}}}
  quiet: {spec: {suspend: true}}
  seeds: [{}]
PersistentVolumeClaim:
  base: {spec: {accessModes: [ReadWriteOnce], storageClassName: none, resources: {requests: {storage: 1Gi}}}}
  seeds:
  - {}
  - spec: {selector: {matchLabels: {a: b}}, dataSource: {kind: PersistentVolumeClaim, name: o}}
  - spec: {dataSourceRef: {apiGroup: example.com, kind: K, name: o}}
PersistentVolume:
  base: {spec: {accessModes: [ReadWriteOnce], storageClassName: other, capacity: {storage: 1Gi}}}
  seeds:
  - spec: {hostPath: {path: /x}}
  - spec: {nfs: {server: s, path: /p}, mountOptions: [hard], claimRef: {namespace: n, name: c}}
  - spec: {local: {path: /x}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: k, operator: In, values: [v]}]}]}}}
  - spec: {csi: {driver: d, volumeHandle: h}}
StorageClass:
  base: {provisioner: example.com/p}
  seeds:
  - {}
  - {parameters: {a: b}, allowedTopologies: [{matchLabelExpressions: [{key: k, values: [v]}]}]}
PriorityClass:
  base: {value: 5}
  seeds: [{}]
PodDisruptionBudget:
  base: {spec: {selector: {matchLabels: {a: b}}}}
  seeds: [{}, {spec: {minAvailable: 1}}]
ConfigMap:
  base: {data: {a: b}}
  seeds:
  - {}
  - {binaryData: {c: YQ==}, immutable: true}
  - metadata: {labels: {a: b}, annotations: {a: b}, finalizers: [example.com/f]}
Secret:
  base: {}
  seeds:
  - {data: {a: YQ==}, stringData: {b: c}}
  - {data: {a: YQ==}, immutable: true}
  - {type: kubernetes.io/tls, data: {tls.crt: YQ==, tls.key: YQ==}}
  - {type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: e30=}}
  - {type: kubernetes.io/basic-auth, data: {username: YQ==}}
ServiceAccount:
  base: {}
  seeds: [{secrets: [{name: s}], imagePullSecrets: [{name: s}]}]
Lease:
  base: {spec: {holderIdentity: h}}
  seeds: [{}]
Role:
  base: {rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]}
  seeds: [{}]
ClusterRole:
  base: {}
  seeds:
  - rules: [{nonResourceURLs: [/x], verbs: [get]}]
  - aggregationRule: {clusterRoleSelectors: [{matchLabels: {a: b}}]}
RoleBinding:
  base: &binding {roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: none}}
  seeds: [{subjects: [{kind: User, name: u}]}, {subjects: [{kind: ServiceAccount, name: s}]}]
ClusterRoleBinding:
  base: *binding
  seeds: [{subjects: [{kind: ServiceAccount, name: s, namespace: n}]}]
Namespace:
  base: {}
  seeds: [{spec: {finalizers: [kubernetes]}}]
Node:
  base: {}
  seeds: [{spec: {taints: [{key: k, value: v, effect: NoSchedule}]}}]
ControllerRevision:
  base: {revision: 1, data: {a: b}}
  seeds: [{}]
Event:
  base: {involvedObject: {kind: Pod, name: p, namespace: $NAMESPACE}, reason: R, type: Normal}
  seeds: [{}]
