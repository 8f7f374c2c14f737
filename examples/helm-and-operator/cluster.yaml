# A Dask scheduler with one worker. Dask runs the code of every pod that reaches its ports.
apiVersion: kubernetes.dask.org/v1
kind: DaskCluster
metadata:
  name: demo
spec:
  scheduler:
    spec:
      containers:
        - name: scheduler
          image: ghcr.io/dask/dask:2026.7.1
          args: [dask, scheduler]
          ports:
            - {name: http-dashboard, containerPort: 8787}
          readinessProbe:
            httpGet: {path: /health, port: http-dashboard}
            periodSeconds: 2
    service:
      type: ClusterIP
      selector: {dask.org/cluster-name: demo, dask.org/component: scheduler}
      ports:
        - {name: tcp-comm, port: 8786}
        - {name: http-dashboard, port: 8787}
  worker:
    replicas: 1
    spec:
      containers:
        - name: worker
          image: ghcr.io/dask/dask:2026.7.1
          args: [dask, worker, --no-nanny, --nthreads=1, --name=$(DASK_WORKER_NAME)]
