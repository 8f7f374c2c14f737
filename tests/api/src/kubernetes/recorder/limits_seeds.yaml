# Like seeds.yaml, for limits_cases.py.
ResourceQuota:
  base: {spec: {hard: {pods: "5"}}}
  seeds:
  - spec: {hard: {limits.memory: 1Gi, requests.cpu: "2"}}
  - spec: {scopes: [BestEffort, Terminating]}
  - spec: {scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [a]}]}}
  - spec: {scopeSelector: {matchExpressions: [{scopeName: Terminating, operator: Exists}, {scopeName: BestEffort, operator: Exists}]}}
LimitRange:
  base: {spec: {limits: [{type: Container}]}}
  seeds:
  - spec: {limits: [{min: {cpu: 200m}, defaultRequest: {cpu: 500m}, default: {cpu: 800m}, max: {cpu: "2"}, maxLimitRequestRatio: {cpu: "4"}}]}
  - spec: {limits: [{min: {memory: 1Mi}, max: {example.com/gpu: "2"}, defaultRequest: {example.com/gpu: "2"}}]}
  - spec: {limits: [{type: Pod, max: {cpu: "2"}}]}
  - spec: {limits: [{type: PersistentVolumeClaim, min: {storage: 1Gi}}]}
