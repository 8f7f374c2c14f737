# The nodes of docker-compose.yml with the machine's own Docker as their runtime.
#     docker compose -f docker-compose.yml -f packaging/compose-docker.yml up -d
# Data directories have the same path inside and outside, since Docker mounts the pods' volumes from there; and each node sees the
# machine's processes, by which it notices ends without asking Docker. The containers of a node that is killed go on until it is back,
# also when their pods were replaced: here what would end them in time dies with the node. So delete pods before docker-compose down.
# Services do not work here, because the pods are not in the network namespace of their node.

x-node: &node
  pid: host
  environment:
    DIRECTORY: ${BOSUN_COMPOSE_DATA:-/var/lib/bosun-compose}
  command:
    - >-
      export BOSUN_INVITATION="$$(cat /invitation/nodes)";
      exec bosun agent --runtime docker --network off --node-name "$$(hostname)" --data-dir "$$DIRECTORY/$$(hostname)"
  volumes:
    - /var/run/docker.sock:/var/run/docker.sock
    - ${BOSUN_COMPOSE_DATA:-/var/lib/bosun-compose}:${BOSUN_COMPOSE_DATA:-/var/lib/bosun-compose}

services:
  node-1:
    <<: *node
  node-2:
    <<: *node
  node-3:
    <<: *node
