# Traefik as the ingress controller, on port 80 of every node, with an Ingress for examples/service.yaml. Apply it in the
# namespace default.
#
# Watch for: `curl -H 'Host: web.example' http://NODE` is answered by the Deployment web, and `bosun get ingress` shows the nodes.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: traefik
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: traefik
rules:
  - apiGroups: ["", discovery.k8s.io, networking.k8s.io]
    resources: [services, secrets, nodes, endpointslices, ingresses, ingressclasses]
    verbs: [get, list, watch]
  - apiGroups: [networking.k8s.io]
    resources: [ingresses/status]
    verbs: [update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: traefik
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: traefik}
subjects:
  - {kind: ServiceAccount, name: traefik, namespace: default}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  annotations:
    ingressclass.kubernetes.io/is-default-class: "true"
spec:
  controller: traefik.io/ingress-controller
---
apiVersion: v1
kind: Service
metadata:
  name: traefik
spec:
  type: LoadBalancer
  selector:
    app: traefik
  ports:
    - port: 80
      targetPort: web
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: traefik
spec:
  selector:
    matchLabels:
      app: traefik
  template:
    metadata:
      labels:
        app: traefik
    spec:
      serviceAccountName: traefik
      # Traefik reads variables that begin with its name as settings.
      enableServiceLinks: false
      containers:
        - name: main
          image: traefik:v3
          command:
            - traefik
            - --entryPoints.web.address=:8880
            - --providers.kubernetesIngress.ingressEndpoint.publishedService=default/traefik
            # Sends to cluster IPs. On a busy node, Traefik needs longer to reload its list of pods than a withdrawn pod waits.
            - --providers.kubernetesIngress.nativeLBByDefault=true
            - --global.checkNewVersion=false
          ports:
            - name: web
              containerPort: 8880
          readinessProbe:
            initialDelaySeconds: 1
            periodSeconds: 2
            tcpSocket:
              port: web
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: web
spec:
  ingressClassName: traefik
  rules:
    - host: web.example
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: web, port: {number: 8000}}
