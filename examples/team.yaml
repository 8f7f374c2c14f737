# The limits of one team. An administrator applies them to its namespace: `bosun apply -n research -f team.yaml`.
#
# Containers without resources get half a CPU, so eight of them run at a time. Further pods of a Job wait, and
# `bosun describe quota team -n research` shows what is in use.
apiVersion: v1
kind: LimitRange
metadata:
  name: team
spec:
  limits:
  - type: Container
    defaultRequest: {cpu: 500m, memory: 256Mi}
    default: {memory: 1Gi}
    max: {memory: 8Gi}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: team
spec:
  hard:
    pods: "50"
    requests.cpu: "4"
    limits.memory: 16Gi
    requests.storage: 100Gi
    count/jobs.batch: "1000"
---
# A pod whose anti-affinity names other namespaces would keep their pods off its node.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: no-cross-namespace-affinity
spec:
  hard: {pods: "0"}
  scopes: [CrossNamespacePodAffinity]
