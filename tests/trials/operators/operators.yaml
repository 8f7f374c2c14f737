---
apiVersion: v1
kind: ServiceAccount
metadata: {name: operators}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: operators}
rules:
  - {apiGroups: ["", apiextensions.k8s.io, discovery.k8s.io, traefik.io], resources: ["*"], verbs: [list, watch]}
  - {apiGroups: ["", example.com], resources: [events, widgets], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: operators}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: operators}
subjects: [{kind: ServiceAccount, name: operators, namespace: default}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: widgets}
webhooks:
  - name: widgets.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    rules: [{apiGroups: [example.com], apiVersions: ["*"], resources: [widgets], operations: [CREATE]}]
    clientConfig:
      service: {namespace: default, name: widgets, path: /review}
      caBundle: CERTIFICATE
---
apiVersion: v1
kind: Service
metadata: {name: widgets}
spec:
  selector: {app: widgets}
  ports: [{port: 443, targetPort: 9443}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: widgets}
spec:
  selector: {matchLabels: {app: widgets}}
  template:
    metadata: {labels: {app: widgets}}
    spec:
      serviceAccountName: operators
      enableServiceLinks: false
      volumes: VOLUMES
      containers:
        - name: main
          image: operators:1
          command: [python3, -m, kopf, run, --standalone, --all-namespaces, /opt/widgets.py]
          readinessProbe: {tcpSocket: {port: 9443}, periodSeconds: 2}
          volumeMounts: MOUNTS
---
apiVersion: v1
kind: Service
metadata: {name: traefik}
spec:
  selector: {app: traefik}
  ports: [{port: 80, targetPort: 8000}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: traefik}
spec:
  selector: {matchLabels: {app: traefik}}
  template:
    metadata: {labels: {app: traefik}}
    spec:
      serviceAccountName: operators
      enableServiceLinks: false
      volumes: VOLUMES
      containers:
        - name: main
          image: operators:1
          command:
            - /opt/traefik
            - --entryPoints.web.address=:8000
            - --providers.kubernetesCRD
            - --global.checkNewVersion=false
            - --global.sendAnonymousUsage=false
          readinessProbe: {tcpSocket: {port: 8000}, periodSeconds: 2}
          volumeMounts: MOUNTS
