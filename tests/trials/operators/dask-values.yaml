image: {name: operators, tag: "1"}
volumes: VOLUMES
volumeMounts: MOUNTS
