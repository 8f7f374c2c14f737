metadata: {name: a, namespace: default}
spec:
  schedule: "*/5 1-3 * jan,feb MON"
  timeZone: Europe/Berlin
  jobTemplate: {spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: c, image: i}]}}}}
