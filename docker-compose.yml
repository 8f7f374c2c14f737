# Three servers and three nodes on one machine. The log of `docker compose up` says how to use them, and docs/start/tour.md what to try.
# For Compose 1.29 and newer. The first start compiles Bosun. To skip that, pull or load an image, and name it:
#     BOSUN_IMAGE=NAME docker compose up --no-build

x-machine: &machine
  image: ${BOSUN_IMAGE:-bosun}
  # If the image is missing, the service `keys` builds it for all. An image named bosun in a public registry is not ours.
  pull_policy: never
  # The first process of a container inherits orphans and has to wait for them: Docker's own, not a program of ours.
  init: true
  # What is killed stays dead until somebody starts it: that is what this is here to show.
  restart: "no"
  entrypoint: ["/bin/sh", "-ec"]
  environment:
    SERVERS: server-1:7600,server-2:7600,server-3:7600
    # The same address for the client and for programs on this machine.
    GATEWAY: 127.0.0.1:${BOSUN_PORT:-7604}

x-server: &server
  <<: *machine
  depends_on: &after-keys
    keys: {condition: service_completed_successfully}
  # The same on each; the shell fills in the name.
  command:
    - >-
      exec bosun server --name "$$(hostname)" --data-dir /var/lib/bosun
      --listen 0.0.0.0:7600 --advertise "$$(hostname):7600"
      --servers "$$SERVERS" --keys /keys/cluster
  networks:
    default:
      aliases: [servers]
  healthcheck:
    test: ["CMD", "bosun", "servers"]
    interval: 5s
    timeout: 3s
    start_period: 10s

x-node: &node
  <<: *machine
  depends_on: *after-keys
  # NET_ADMIN is for the network of pods, SYS_PTRACE for `exec` in pods of other users, and the rest for images and mounts.
  # Host processes inherit these rights, with which they could leave the container: run only what you trust.
  cap_add: [NET_ADMIN, SYS_ADMIN, SYS_NICE, SYS_PTRACE]
  # Docker's seccomp profile refuses pivot_root, without which a pod could leave the files of its image.
  security_opt: ["apparmor:unconfined", "seccomp:unconfined"]
  devices: [/dev/net/tun]
  sysctls: {net.ipv4.ip_forward: 1}
  environment:
    BOSUN_REGISTRY_MIRROR: ${BOSUN_REGISTRY_MIRROR:-}
  command:
    - >-
      export BOSUN_INVITATION="$$(cat /invitation/nodes)";
      exec bosun agent --runtime ${BOSUN_RUNTIME:-builtin} --node-name "$$(hostname)" --data-dir /var/lib/bosun

services:
  # At the first start, makes the keys that the servers share, and the invitation for the nodes, which do not get the keys.
  keys:
    <<: *machine
    build:
      context: .
      args: [BUILDER, PROFILE]
    command:
      - >-
        [ -e /keys/cluster ] || bosun keys new /keys/cluster;
        [ -s /invitation/nodes ] ||
        bosun invite node --keys /keys/cluster --address "$$SERVERS" --valid-for 365d --quiet >/invitation/nodes
    volumes: ["keys:/keys", "invitation:/invitation"]

  server-1:
    <<: *server
    hostname: server-1
    ports: ["127.0.0.1:${BOSUN_PORT_1-7601}:7600"]
    volumes: ["server-1:/var/lib/bosun", "keys:/keys:ro"]
  server-2:
    <<: *server
    hostname: server-2
    ports: ["127.0.0.1:${BOSUN_PORT_2-7602}:7600"]
    volumes: ["server-2:/var/lib/bosun", "keys:/keys:ro"]
  server-3:
    <<: *server
    hostname: server-3
    ports: ["127.0.0.1:${BOSUN_PORT_3-7603}:7600"]
    volumes: ["server-3:/var/lib/bosun", "keys:/keys:ro"]

  node-1:
    <<: *node
    hostname: node-1
    volumes: ["node-1:/var/lib/bosun", "invitation:/invitation:ro"]
  node-2:
    <<: *node
    hostname: node-2
    volumes: ["node-2:/var/lib/bosun", "invitation:/invitation:ro"]
  node-3:
    <<: *node
    hostname: node-3
    volumes: ["node-3:/var/lib/bosun", "invitation:/invitation:ro"]
  # More nodes: docker compose up --scale node=5. They are called node-4 and so on, and return with their data.
  node:
    <<: *node
    deploy: {replicas: 0}
    # Compose tells a replica its number only by the name that Docker's DNS has for its address.
    command:
      - >-
        number=$$(nslookup "$$(hostname -i)" | sed -n 's/.*[-_]node[-_]\([0-9]*\)\..*/\1/p' | head -n 1);
        if [ -n "$$number" ]; then name=node-$$((number + 3)); else name=$$(hostname); fi;
        export BOSUN_INVITATION="$$(cat /invitation/nodes)";
        exec bosun agent --runtime ${BOSUN_RUNTIME:-builtin} --node-name "$$name" --data-dir "/var/lib/bosun/$$name"
    volumes: ["more-nodes:/var/lib/bosun", "invitation:/invitation:ro"]

  # At the first start, invites the client. A server takes programs on its own loopback address for its owner.
  invitation:
    <<: *machine
    depends_on: [server-1, server-2, server-3]
    network_mode: service:server-1
    command:
      - >-
        until [ -s /client/invitation ];
        do bosun invite user admin --role cluster-admin --address "$$GATEWAY" --quiet >/client/invitation || sleep 1; done
    volumes: ["client:/client"]

  # The command line, logged in, with the files of this folder: docker compose exec client bosun get nodes
  # Also a gateway to a server that is alive, since kubectl knows only one address.
  client:
    <<: *machine
    depends_on:
      invitation: {condition: service_completed_successfully}
    ports: ["127.0.0.1:${BOSUN_PORT-7604}:${BOSUN_PORT:-7604}"]
    volumes: ["client:/root", ".:/files:ro"]
    working_dir: /files
    command:
      - |
        bosun gateway --listen 0.0.0.0:${BOSUN_PORT:-7604} --to servers:7600 &
        bosun login </root/invitation >/dev/null
        link='bosun ui --link --context admin@'$$GATEWAY' --server server-3:7600 --address 127.0.0.1:${BOSUN_PORT_3:-7603}'
        cat <<END
        The cluster is ready. Use it without installing anything:
            docker compose exec client bosun get nodes
        Or log in the bosun and the kubectl of your machine:
            docker compose exec -T client bosun invite user me --role cluster-admin -q --address $$GATEWAY | bosun login && export KUBECONFIG=~/.config/bosun/config
        The web page, for one browser that comes within ten minutes (it will not know the certificate):
            $$($$link || true)
        For another link:
            docker compose exec client $$link
        END
        wait

volumes:
  client:
  keys:
  invitation:
  server-1:
  server-2:
  server-3:
  node-1:
  node-2:
  node-3:
  more-nodes:
