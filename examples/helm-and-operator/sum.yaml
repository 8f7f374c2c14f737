# Waits until the cluster of cluster.yaml has two workers, and lets them add up squares.
apiVersion: batch/v1
kind: Job
metadata:
  name: sum
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: sum
          image: ghcr.io/dask/dask:2026.7.1
          args:
            - python
            - -c
            - |
              from distributed import Client

              with Client("demo-scheduler:8786", timeout=120) as client:
                  client.wait_for_workers(2)
                  squares = client.map(lambda n: n * n, range(1, 101))
                  print(len(client.nthreads()), "workers computed", client.submit(sum, squares).result())
