# Four pods take turns with two pretended devices. For a GPU, request nvidia.com/gpu instead.
#
# Watch for: two pods running at a time, each with a device of its own.
#
#   bosun up --resource example.com/dongle=red,green
#   bosun run --server 127.0.0.1:7600 examples/devices.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: dongles
spec:
  completions: 4
  parallelism: 4
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          command: [sh, -c, 'echo "this pod has $BOSUN_DEVICES_EXAMPLE_COM_DONGLE"; sleep 1']
          resources:
            limits:
              example.com/dongle: 1
