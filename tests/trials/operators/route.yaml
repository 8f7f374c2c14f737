apiVersion: traefik.io/v1alpha1
kind: IngressRoute
metadata: {name: ROUND}
spec:
  routes:
    - match: Query(`round`, `ROUND`)
      services: [{name: trial-scheduler, port: 8787}]
