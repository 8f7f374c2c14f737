# Values for the chart dask-kubernetes-operator, for docs/guides/helm-and-operator.md.
resources:
  requests: {cpu: 100m, memory: 256Mi}
