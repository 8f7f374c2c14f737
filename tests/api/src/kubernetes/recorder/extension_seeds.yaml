# Like seeds.yaml, for extension_cases.py. The webhooks and policies match a group that does not exist, so nothing is ever called.
ValidatingWebhookConfiguration:
  base: &hooks
    webhooks:
    - {name: a.example.com, sideEffects: None, admissionReviewVersions: [v1],
       rules: [&rule {operations: [CREATE], apiGroups: [none.example.com], apiVersions: [v1], resources: [things, things/status]}]}
  seeds:
  - webhooks: [{clientConfig: {service: {namespace: none, name: none}}, matchConditions: [{name: c, expression: "true"}],
                objectSelector: {matchExpressions: [{key: a, operator: Exists}]}}]
MutatingWebhookConfiguration:
  base: *hooks
  seeds:
  - webhooks: [{clientConfig: {url: "https://hook.invalid/a"}}]
ValidatingAdmissionPolicy:
  base: {spec: {matchConstraints: {resourceRules: [*rule]}, validations: [{expression: "true"}]}}
  seeds:
  - spec: {paramKind: {apiVersion: v1, kind: ConfigMap}, variables: [{name: v, expression: "1"}],
           auditAnnotations: [{key: k, valueExpression: "'a'"}], matchConditions: [{name: c, expression: "true"}]}
ValidatingAdmissionPolicyBinding:
  base: {spec: {policyName: none, validationActions: [Deny, Audit]}}
  seeds:
  - spec: {paramRef: {name: p, parameterNotFoundAction: Deny}, matchResources: {matchPolicy: Exact}}
HorizontalPodAutoscaler:
  base: {spec: {scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: none}, maxReplicas: 5}}
  seeds:
  - spec:
      metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}]
      behavior: {scaleDown: {policies: [{type: Pods, value: 1, periodSeconds: 60}]}}
  - spec:
      metrics:
      - {type: ContainerResource, containerResource: {name: memory, container: c, target: {type: AverageValue, averageValue: 1Gi}}}
      - {type: Pods, pods: {metric: {name: m}, target: {type: AverageValue, averageValue: "1"}}}
      - {type: External, external: {metric: {name: m}, target: {type: Value, value: "1"}}}
      - {type: Object, object: {metric: {name: m}, describedObject: {kind: Service, name: s}, target: {type: Value, value: "1"}}}
ReplicationController:
  base: {spec: {template: &template {metadata: {labels: {app: x}}, spec: {containers: [{name: c, image: "i:1"}]}}}}
  quiet: {spec: {replicas: 0}}
  seeds:
  - spec: {selector: {app: x}}
PodTemplate:
  base: {template: *template}
  seeds: [{}]
RuntimeClass:
  base: {handler: runc}
  seeds:
  - {overhead: {podFixed: {cpu: 100m}}, scheduling: {nodeSelector: {a: b}, tolerations: [{key: a, operator: Exists}]}}
CSIDriver:
  base: {spec: {tokenRequests: [{audience: a}]}}
  seeds: [{}]
CSIStorageCapacity:
  base: {storageClassName: c, capacity: 1Gi}
  seeds: [{}]
