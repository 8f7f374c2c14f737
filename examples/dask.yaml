# Counts primes with Dask on three nodes. The pods start together or not at all, and all start again if one is lost.
# Each pod runs a worker. The first also runs Dask's scheduler, which the others find by its name, dask-0.dask.
# Dask runs the code of anyone who reaches its ports.
#
#   bosun apply -f examples/dask.yaml
#   bosun logs job/dask --all-pods
apiVersion: v1
kind: Service
metadata:
  name: dask
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    job-name: dask
---
apiVersion: batch/v1
kind: Job
metadata:
  name: dask
spec:
  completionMode: Indexed
  completions: 3
  parallelism: 3
  scheduling:
    schedulingPolicy:
      gang: {}
    disruptionMode:
      all: {}
  template:
    spec:
      restartPolicy: Never
      subdomain: dask
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  job-name: dask
      containers:
        - name: dask
          image: daskdev/dask
          resources:
            requests: {cpu: 500m, memory: 256Mi}
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
          command:
            - python3
            - -uc
            - |
              import asyncio, math, os
              from distributed import Client, Event, Scheduler, Worker

              SCHEDULER = "tcp://dask-0.dask:8786"
              INDEX, HOST = os.environ["JOB_COMPLETION_INDEX"], os.environ["POD_IP"]

              def count_primes(start: int) -> int:
                  numbers = range(max(start, 2), start + 10_000)
                  return sum(all(n % d for d in range(2, math.isqrt(n) + 1)) for n in numbers)

              async def work() -> None:
                  async with (
                      Worker(SCHEDULER, name=INDEX, host=HOST, nthreads=1, dashboard_address="127.0.0.1:0") as worker,
                      Client(SCHEDULER, asynchronous=True) as client,
                  ):
                      done = Event("done", client)
                      if INDEX == "0":
                          await client.wait_for_workers(3)
                          counts = await client.gather(client.map(count_primes, range(0, 1_000_000, 10_000)))
                          print(sum(counts), "primes below a million")
                          await done.set()
                      # This fails if the scheduler is lost. A pod that has succeeded would not start again.
                      await done.wait()
                      print("worker", INDEX, "ran", worker.state.executed_count, "tasks")

              async def lead() -> None:
                  async with Scheduler(host=HOST, port=8786, dashboard=False, dashboard_address="127.0.0.1:0") as scheduler:
                      await work()
                      while scheduler.workers:
                          await asyncio.sleep(0.1)

              asyncio.run(lead() if INDEX == "0" else work())
