# The application of docs/guides/deploy-from-ci.md: two replicas of a small server, and their Service. They name no image, so they
# need perl on the machine, and three nodes, so that a rollout finds a free port.
#
# Watch for: under `bosun chaos`, one replica answers while the other is replaced. A version that never gets ready replaces no pod.
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  selector: {app: shop}
  ports: [{port: 8083}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  replicas: 2
  # `bosun rollout status` fails after this time without progress. Allow for the pull and the start of your own image.
  progressDeadlineSeconds: 15
  selector: {matchLabels: {app: shop}}
  template:
    metadata:
      labels: {app: shop}
    spec:
      containers:
        - name: main
          ports: [{containerPort: 8083}]
          readinessProbe: {tcpSocket: {port: 8083}, periodSeconds: 1}
          # The nodes of a local cluster may share the machine's ports, but each has its own address.
          env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
          command:
            - perl
            - -MIO::Socket::INET
            - -e
            - |
              $SIG{PIPE} = "IGNORE";
              $SIG{TERM} = sub { exit };
              $server = IO::Socket::INET->new(LocalAddr => "$ENV{IP}:8083", Listen => 100, ReuseAddr => 1) or die $!;
              while ($client = $server->accept) { print $client "hello\n"; close $client }
