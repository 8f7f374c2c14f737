# Adds a registry with the images of tests/trials/debian-images to docker-compose.yml, for BOSUN_REGISTRY_MIRROR=http://registry:5000.

services:
  registry:
    image: bosun
    pull_policy: never
    init: true
    volumes: ["./target/debian-images:/images:ro"]
    working_dir: /images
    environment: {REGISTRY_HTTP_ADDR: ":5000"}
    entrypoint: [./docker-registry, serve, config.yml]
