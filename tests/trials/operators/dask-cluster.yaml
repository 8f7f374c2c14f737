apiVersion: kubernetes.dask.org/v1
kind: DaskCluster
metadata: {name: trial}
spec:
  worker:
    replicas: 1
    spec:
      volumes: VOLUMES
      containers:
        - name: worker
          image: operators:1
          command: [python3, -m, dask, worker, --no-nanny, --name, $(DASK_WORKER_NAME)]
          volumeMounts: MOUNTS
  scheduler:
    spec:
      volumes: VOLUMES
      containers:
        - name: scheduler
          image: operators:1
          command: [python3, -m, dask, scheduler]
          volumeMounts: MOUNTS
    service:
      type: ClusterIP
      selector: {dask.org/cluster-name: trial, dask.org/component: scheduler}
      ports: [{name: tcp-comm, port: 8786}, {name: http-dashboard, port: 8787}]
