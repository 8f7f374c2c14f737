# Kustomizations aimed at single rules, for record.py. `top` is the kustomization file; the other keys are files beside it.
# Bosun has to agree with Kustomize, unless the name begins with "unsupported" (Bosun leaves the case to an installed
# Kustomize) or "warned" (Kustomize refuses, and Bosun goes on with a warning).

a patch changes one namespace:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: test}}
    ---
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: prod}}
  p: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: test}, data: {a: b}}
a patch deletes in one namespace:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: test}}
    ---
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: prod}}
  p: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: test}, $patch: delete}
a patch without a namespace means default:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: test}}
    ---
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db, namespace: prod}}
  p: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: db}, data: {a: b}}
a patch of another apiVersion:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {apiVersion: v2, kind: Pod, metadata: {name: a}}
a deleted Service:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
    ---
    {apiVersion: v1, kind: Service, metadata: {name: a}}
  p: |
    {apiVersion: v1, kind: Service, metadata: {name: a}, $patch: delete}
ports of a Service:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{port: 1}, {port: 2, name: a}]}}
  p: |
    {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{port: 2, targetPort: 5}, {port: 3}]}}
ports of a Service with protocols:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{port: 1, protocol: TCP}, {port: 2, protocol: TCP}]}}
  p: |
    {apiVersion: v1, kind: Service, metadata: {name: a}, spec: {ports: [{port: 2, protocol: TCP, name: a}, {port: 1, protocol: UDP}]}}
the kinds of the network:
  top: |
    {resources: [r], namePrefix: x-, namespace: other, labels: [{pairs: {l: m}, includeSelectors: true}]}
  r: |
    {apiVersion: v1, kind: Service, metadata: {name: a}}
    ---
    {apiVersion: v1, kind: Secret, metadata: {name: a}}
    ---
    {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}
    ---
    {apiVersion: v1, kind: Endpoints, metadata: {name: a}}
    ---
    {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: a}}
    ---
    {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: a}}
    ---
    {apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a, annotations: {ingress.kubernetes.io/auth-secret: a, nginx.ingress.kubernetes.io/auth-secret: a,
      nginx.ingress.kubernetes.io/auth-tls-secret: a, nginx.ingress.kubernetes.io/fastcgi-params-configmap: a}},
      spec: {ingressClassName: a, tls: [{secretName: a}], defaultBackend: {service: {name: a}}, rules: [{http: {paths: [{backend: {service: {name: a}}}]}}]}}
    ---
    {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a}, spec: {podSelector: {matchLabels: {a: b}},
      ingress: [{from: [{podSelector: {}}, {podSelector: {matchLabels: {a: b}}}]}], egress: [{to: [{podSelector: {matchLabels: {a: b}}}]}]}}
an image with a tag:
  top: |
    {resources: [r], images: [{name: "a:1", newTag: "3"}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c0, image: "a:1"}, {name: c1, image: "a:2"}, {name: c2, image: "a:1@sha256:0"}]}}
an image with a digest of another algorithm:
  top: |
    {resources: [r], images: [{name: a, newTag: "3"}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c0, image: "a@sha512:0"}, {name: c1, image: "a:1@sha512:0"}, {name: c2, image: "a@sha256:0"}, {name: c3, image: "a:1+b"}]}}
a new image name with a tag:
  top: |
    {resources: [r], images: [{name: a, newName: "a:2"}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c0, image: "a"}, {name: c1, image: "a:1"}]}}
imageTags follow images:
  top: |
    {resources: [r], imageTags: [{name: a, newTag: "2"}], images: [{name: a, newTag: "3"}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c0, image: "a"}]}}
unsupported tagSuffix:
  top: |
    {resources: [r], images: [{name: a, tagSuffix: -x}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c0, image: "a:1"}]}}
a JSON patch adds to an empty list:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: []}]}}
  p: |
    - {op: add, path: /spec/containers/0/env/-, value: {name: A}}
a JSON patch adds to an empty mapping:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {nodeSelector: {}}}
  p: |
    - {op: add, path: /spec/nodeSelector/a~1b, value: c}
a JSON patch tests a zero:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {priority: 0}}
  p: |
    - {op: test, path: /spec/priority, value: 0}
a JSON patch removes an absent field:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    - {op: remove, path: /spec/hostname}
a JSON patch is YAML 1.1:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    - {op: add, path: /spec/hostPID, value: yes}
    - {op: add, path: /spec/hostname, value: "on"}
    - {op: add, path: /spec/subdomain, value: no more}
    - {op: add, path: /spec/nodeName, value: 2024-01-01}
patches adds the first annotation:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    - {op: add, path: /metadata/annotations/a, value: b}
patchesJson6902 does not add the first annotation:
  top: |
    {resources: [r], patchesJson6902: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    - {op: add, path: /metadata/annotations/a, value: b}
unsupported position from the end:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {tolerations: [{key: a}]}}
  p: |
    - {op: remove, path: /spec/tolerations/-1}
unsupported change of the kind:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    - {op: replace, path: /kind, value: Job}
warned flow YAML as a JSON patch:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    [{op: add, path: /spec/hostname, value: a}]
warned flow YAML as an inline JSON patch:
  top: |
    resources: [r]
    patches: [{target: {name: a}, patch: ' [{op: add, path: /spec, value: {}}]'}]
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
a patch removes a repeated variable:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: a}, {name: B}, {name: A, value: b}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {hostname: a}}
unsupported patch of a repeated variable:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: a}, {name: A, value: b}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: c}]}]}}
unsupported element without its key:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{image: b}]}}
unsupported replacement of an element:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: a}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, $patch: replace}]}]}}
unsupported replacement of an absent list:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{name: a}, {$patch: replace}]}}
unsupported number for a text:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: "1"}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, env: [{name: A, value: 2}]}]}}
a patch deletes a list:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{name: a}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{$patch: delete}]}}
other directives stay in the document:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{name: a, emptyDir: {}}], tolerations: []}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{name: a, $retainKeys: [name]}], tolerations: [{$patch: replace}]}}
null in a resource and in a patch:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {hostname: null, volumes: null, subdomain: a}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {subdomain: null, securityContext: {runAsUser: null}}}
a port for two protocols:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 53, protocol: TCP}, {containerPort: 53, protocol: UDP}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 53, protocol: UDP, name: u}, {containerPort: 80}]}]}}
a port without a protocol before its twin:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 53}, {containerPort: 53, protocol: UDP}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 80}]}]}}
unsupported port without a protocol after its twin:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 53, protocol: UDP}, {containerPort: 53}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {hostname: a}}
unsupported patch of a port without its protocol:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 53, protocol: TCP}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, ports: [{containerPort: 53, name: a}]}]}}
rare lists:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, ownerReferences: [{uid: a}]}, spec: {ephemeralContainers: [{name: a}], resourceClaims: [{name: a}], containers: [{name: a, volumeDevices: [{devicePath: a}]}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, ownerReferences: [{uid: b}]}, spec: {ephemeralContainers: [{name: b}], resourceClaims: [{name: b}], containers: [{name: a, volumeDevices: [{devicePath: b}]}]}}
the finalizers in the spec of a Namespace:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Namespace, metadata: {name: a}, spec: {finalizers: [a]}}
  p: |
    {apiVersion: v1, kind: Namespace, metadata: {name: a}, spec: {finalizers: [b]}}
null removes a label:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, labels: {a: b, c: d}, annotations: {a: b}}, spec: {}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, labels: {a: null}, annotations: {a: null}}, spec: {}}
unsupported null for a label with a target:
  top: |
    {resources: [r], patches: [{path: p, target: {kind: Pod}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, labels: {a: b}}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, labels: {a: null}}}
labels of a patch with a target become text:
  top: |
    {resources: [r], patches: [{path: p, target: {kind: Pod}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {a: b}}}
  p: |
    kind: Pod
    metadata:
      name: any
      annotations: null
      labels:
        a: 1.50
        b:
a patch without annotations drops the hash:
  top: |
    {configMapGenerator: [{name: a}], patches: [{path: p}]}
  p: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: a, annotations: null}}
unsupported replacement of an object:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, $patch: replace}
unsupported allowNameChange:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}, options: {allowNameChange: true}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: b}}
unsupported regular expression:
  top: |
    {resources: [r], patches: [{path: p, target: {name: "[ab]"}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
warned patch without apiVersion:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {kind: Pod, metadata: {name: a}}
warned patch without a name:
  top: |
    {resources: [r], patches: [{path: p, target: {kind: Pod}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {spec: {hostname: a}}
warned target for two patches:
  top: |
    {resources: [r], patches: [{path: p, target: {kind: Pod}}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
    ---
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
warned file outside the folder:
  top: |
    resources: [../r]
  ../r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
warned base around its overlay:
  top: |
    resources: [..]
  ../kustomization.yaml: |
    resources: [r]
  ../r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
warned generateName:
  top: |
    resources: [r]
  r: |
    {apiVersion: v1, kind: Pod, metadata: {generateName: a}}
warned apiVersion:
  top: |
    {apiVersion: v1, resources: [r]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
warned includeVolumeClaimTemplates:
  top: |
    {resources: [r], labels: [{pairs: {a: b}, includeVolumeClaimTemplates: true}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
two kustomization files:
  top: |
    resources: [r]
  kustomization.yml: |
    resources: [r]
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
a component at the top:
  top: |
    {kind: Component, resources: [r]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
the kustomization file is YAML 1.1:
  top: |
    resources: [r]
    labels:
    - pairs: {a: "yes"}
      includeTemplates: yes
  r: |
    {apiVersion: batch/v1, kind: Job, metadata: {name: a}}
annotations become text:
  top: |
    resources: [r]
  r: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
      annotations:
        a: 1.50
        b: true
        c: 2024-01-01
        d:
        config.kubernetes.io/path: r
anchors and scalars:
  top: |
    resources: [r]
  r: |
    apiVersion: v1
    kind: Pod
    metadata: {name: a, labels: &l {a: yes, b: "2024-01-01"}}
    spec: {priority: 0644, nodeSelector: {<<: *l, c: d}}
unsupported date without quotes:
  top: |
    resources: [r]
  r: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: 2024-01-01}}
local configuration:
  top: |
    resources: [r]
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {config.kubernetes.io/local-config: x}}}
    ---
    {apiVersion: v1, kind: Pod, metadata: {name: b, annotations: {config.kubernetes.io/local-config: "false"}}}
labels where a path is null:
  top: |
    {resources: [r], commonLabels: {a: b}}
  r: |
    {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: a}, spec: {selector: null, volumeClaimTemplates: null, template: {spec: {affinity: null}}}}
one base in two overlays:
  top: |
    resources: [x, z]
  x/kustomization.yaml: |
    {resources: [../b], namePrefix: x-}
  z/kustomization.yaml: |
    {resources: [../b], namePrefix: z-}
  b/kustomization.yaml: |
    {resources: [r], secretGenerator: [{name: s}]}
  b/r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {imagePullSecrets: [{name: s}]}}
a merged generator loses the other fields:
  top: |
    {resources: [r], secretGenerator: [{name: a, behavior: merge, literals: [a=b]}]}
  r: |
    {apiVersion: v1, kind: Secret, metadata: {name: a, finalizers: [a]}, type: t, immutable: true, stringData: {c: d}}
quotes of literals:
  top: |
    configMapGenerator: [{name: a, literals: ['a="', 'b=""c""', "d='e", "f=\b\u2028&"]}]
unsupported variable without a value:
  top: |
    configMapGenerator: [{name: a, envs: [e]}]
  e: |
    A
unsupported merge directive beside a deletion:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{name: a}, {name: b}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [{name: a, $patch: delete}, {$patch: merge}]}}
unsupported change of a shared label:
  top: |
    {resources: [b], labels: [{pairs: {a: c}}]}
  b/kustomization.yaml: |
    {resources: [r], commonLabels: {a: b}}
  b/r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}}
a change of a shared label everywhere:
  top: |
    {resources: [b], commonLabels: {a: c}}
  b/kustomization.yaml: |
    {resources: [r], commonLabels: {a: b}}
  b/r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}}
unsupported replacements:
  top: |
    {resources: [r], replacements: []}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
a namespace for a User:
  top: |
    {resources: [r], namespace: test}
  r: |
    {apiVersion: bosun.dev/v1, kind: User, metadata: {name: a}}
a number replaces a text without quotes:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 25%}}}}
  p: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 1}}}}
unsupported number for a text in quotes:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: "25%"}}}}
  p: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 1}}}}
unsupported number for a text with inherited quotes:
  top: |
    {resources: [r], patches: [{path: p}, {path: q}]}
  r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: "25%"}}}}
  p: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 50%}}}}
  q: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 1}}}}
unsupported number for a text in quotes of a patch:
  top: |
    {resources: [r], patches: [{path: p}, {path: q}]}
  r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}}
  p: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: "50%"}}}}
  q: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 1}}}}
unsupported number for a text of a JSON patch:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}, {path: q}]}
  r: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 2}}}}
  p: |
    - {op: replace, path: /spec/strategy/rollingUpdate/maxSurge, value: "3"}
  q: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 1}}}}
unsupported number for a text in a List:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: List, items: [{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 25%}}}}]}
    ---
    {apiVersion: v1, kind: Pod, metadata: {name: a}}
  p: |
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {strategy: {rollingUpdate: {maxSurge: 1}}}}
unsupported octal quantity for one in quotes:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, resources: {limits: {cpu: "1"}}}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, resources: {limits: {cpu: 010}}}]}}
a patch removes fields without a value:
  top: |
    {resources: [r], patches: [{path: p}, {path: p}]}
  r: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
      labels:
    spec:
      hostname: null
      subdomain: ~
      volumes:
      nodeSelector:
        a:
        b: null
      tolerations:
      - key:
      containers:
      - name: b
        env:
      - name: a
        env: null
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}
a JSON patch turns a missing value into null:
  top: |
    {resources: [r], patches: [{path: j, target: {name: a}}, {path: p}]}
  r: |
    apiVersion: v1
    kind: Pod
    metadata: {name: a}
    spec:
      hostname:
  j: |
    - {op: add, path: /spec/subdomain, value: a}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}
unsupported missing value in a List:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    apiVersion: v1
    kind: List
    items:
    - apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        hostname:
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}
unsupported missing value in braces:
  top: |
    resources: [r]
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {hostname: }}
separators that Kustomize reads:
  top: |
    resources: [r]
  r: |
    --- {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}
    ...
    --- # b
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "b"}}
unsupported document on the line of its separator:
  top: |
    resources: [r]
  r: |
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}
    --- {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "b"}}
unsupported document after an end marker:
  top: |
    resources: [r]
  r: |
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}
    ...
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "b"}}
unsupported JSON documents without a separator:
  top: |
    resources: [r]
  r: |
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}
    {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "b"}}
an annotation without a value:
  top: |
    resources: [r]
  r: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
      annotations:
        a:
unsupported patch of an object with an annotation without a value:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
      annotations:
        a:
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {hostname: a}}
unsupported annotation without a value in a List:
  top: |
    resources: [r]
  r: |
    apiVersion: v1
    kind: List
    items:
    - apiVersion: v1
      kind: Pod
      metadata:
        name: a
        annotations:
          a:
    ---
    {apiVersion: v1, kind: Pod, metadata: {name: b}}
a patch brings a missing value in a list:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
    spec:
      hostname: a
  p: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
    spec:
      tolerations:
      - key:
unsupported missing value that a patch brings into braces:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {hostname: a}}
  p: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
    spec:
      tolerations:
      - key:
unsupported replace directive beside a deletion:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: b}, {name: a, image: a}]}}
  p: |
    {apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a}, {name: b, $patch: delete}, {$patch: replace}]}}
unsupported JSON patch of an object with an annotation without a value:
  top: |
    {resources: [r], patches: [{path: p, target: {name: a}}]}
  r: |
    apiVersion: v1
    kind: Pod
    metadata:
      name: a
      annotations:
        a:
  p: |
    - {op: add, path: /spec, value: {}}
unsupported change of a shared annotation after a new name:
  top: |
    {resources: [m], patches: [{path: p}]}
  m/kustomization.yaml: |
    {resources: [../b], namePrefix: m-}
  b/kustomization.yaml: |
    {resources: [r], commonAnnotations: {a: b}}
  b/r: |
    {apiVersion: batch/v1, kind: Job, metadata: {name: a}}
  p: |
    {apiVersion: batch/v1, kind: Job, metadata: {name: a, annotations: {a: c}}}
line breaks of folded blocks:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
      annotations:
        old: >
          a
           b
    data:
      k0: >
        a
          b
        c
      k1: >+
        a

      k2: >-
        a

          b
      k3: >
        a 
          b
      k4: >2
         a
        b

        c


        d
      k5: >

        a
         b
      k6: >
        a😀
         b
      k7: >+
        a
         b

      k8: >
        a

        b
  p: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
      annotations:
        new: >
          a
           b
unsupported folded block in a patch:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
  p: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
    data:
      k: >
        a
         b
unsupported patch of a folded block:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
    data:
      k: >
        a
  p: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
    data:
      k: |
        a
         b
unsupported folded block under a generator:
  top: |
    {resources: [r], configMapGenerator: [{name: a, behavior: merge}]}
  r: |
    apiVersion: v1
    kind: ConfigMap
    metadata:
      name: a
    data:
      k: >
        a
         b
the objects of an operator:
  top: |
    {resources: [r], namespace: ops, namePrefix: p-, images: [{name: x, newTag: "2"}]}
  r: |
    {apiVersion: v1, kind: Service, metadata: {name: hook, namespace: system}}
    ---
    {apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {name: a},
      webhooks: [{name: a, clientConfig: {service: {name: hook, namespace: system}}}]}
    ---
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: a},
      webhooks: [{name: a, clientConfig: {service: {name: hook, namespace: system}}}]}
    ---
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: a}}
    ---
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: {name: a}, spec: {policyName: a}}
    ---
    {apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: {name: a}, spec: {service: {name: hook}}}
    ---
    {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: a},
      spec: {conversion: {webhook: {clientConfig: {service: {name: hook, namespace: system}}}}, versions: [{containers: [{image: x}]}]}}
    ---
    {apiVersion: example.com/v1, kind: Widget, metadata: {name: a}, spec: {worker: {containers: [{image: x}]}}}
    ---
    {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: a}}
    ---
    {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: a}}
autoscalers, ReplicationControllers and PodTemplates:
  top: |
    {resources: [r], namePrefix: p-, commonLabels: {a: b}, commonAnnotations: {c: d}}
  r: |
    {apiVersion: v1, kind: ConfigMap, metadata: {name: c}}
    ---
    {apiVersion: v1, kind: ServiceAccount, metadata: {name: s}}
    ---
    {apiVersion: apps/v1, kind: Deployment, metadata: {name: d}}
    ---
    {apiVersion: v1, kind: ReplicationController, metadata: {name: r},
      spec: {template: {spec: {serviceAccountName: s, volumes: [{configMap: {name: c}}]}}}}
    ---
    {apiVersion: v1, kind: PodTemplate, metadata: {name: t}, template: {spec: {serviceAccountName: s, volumes: [{configMap: {name: c}}]}}}
    ---
    {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: d}, spec: {scaleTargetRef: {kind: Deployment, name: d}}}
    ---
    {apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: r}, spec: {scaleTargetRef: {name: r}}}
patches of webhooks, policies and custom objects:
  top: |
    {resources: [r], patches: [{path: p}]}
  r: |
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: a},
      webhooks: [{name: a, matchConditions: [{name: a}]}, {name: b}]}
    ---
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: a}, spec: {variables: [{name: a}]}}
    ---
    {apiVersion: example.com/v1, kind: Widget, metadata: {name: a, finalizers: [a]}, spec: {containers: [{name: a}]}}
    ---
    {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: a, finalizers: [a]}}
  p: |
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: a},
      webhooks: [{name: a, matchConditions: [{name: b}]}]}
    ---
    {apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: a}, spec: {variables: [{name: b}]}}
    ---
    {apiVersion: example.com/v1, kind: Widget, metadata: {name: a, finalizers: [b]}, spec: {containers: [{name: b}]}}
    ---
    {apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: a, finalizers: [b]}}
unsupported, a custom kind with the name of a built-in one:
  top: |
    {resources: [r], commonLabels: {a: b}}
  r: |
    {apiVersion: example.com/v1, kind: Job, metadata: {name: a}}
