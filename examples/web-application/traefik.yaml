# Traefik as the ingress controller, with HTTPS on port 443 of every node. Port 80 redirects there. Apply it in the namespace default.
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
    - {name: web, port: 80, targetPort: web}
    - {name: websecure, port: 443, targetPort: websecure, nodePort: 30443}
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
          image: traefik:v3.7
          args:
            - --entryPoints.web.address=:8880
            - --entryPoints.web.http.redirections.entryPoint.to=:443
            - --entryPoints.websecure.address=:8443
            - --entryPoints.websecure.http.tls=true
            - --providers.kubernetesIngress.ingressEndpoint.publishedService=default/traefik
            # Sends to cluster IPs. On a busy node, Traefik needs longer to reload its list of pods than a withdrawn pod waits.
            - --providers.kubernetesIngress.nativeLBByDefault=true
            - --global.checkNewVersion=false
          ports:
            - {name: web, containerPort: 8880}
            - {name: websecure, containerPort: 8443}
          readinessProbe:
            # Traefik listens before it has loaded the Ingresses, and answers 404 until then.
            initialDelaySeconds: 5
            periodSeconds: 2
            tcpSocket:
              port: web
