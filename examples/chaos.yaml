# A server that must never run twice, for `bosun chaos`. It names no image, so it needs perl on the machine.
#
# Watch for: with `--faults kill-both,freeze-agent`, the Service is down until its one pod runs again. A node that has lost contact
# pauses the pod before its replacement starts. Without the annotation, the outage is shorter, and the verdict names two copies that overlap.
apiVersion: v1
kind: Service
metadata: {name: greeter}
spec:
  selector: {app: greeter}
  ports: [{port: 8082}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: greeter}
spec:
  selector: {matchLabels: {app: greeter}}
  template:
    metadata:
      labels: {app: greeter}
      annotations: {bosun.dev/on-node-loss: pause}
    spec:
      containers:
        - name: main
          # The nodes of a trial may share the machine's ports, but each has its own address.
          env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          command:
            - perl
            - -MIO::Socket::INET
            - -e
            - |
              $server = IO::Socket::INET->new(LocalAddr => "$ENV{IP}:8082", Listen => 100, ReuseAddr => 1) or die $!;
              while ($client = $server->accept) { print $client "hello\n"; close $client }
