# HTTPS that renews itself: Traefik on the ports 80 and 443 of every node, and a CronJob that gets one certificate with the ACME
# client lego. docs/use/https.md explains it, and https-app.yaml is an application for it.
#
# The settings are in your ConfigMap `settings`, and the CronJob writes the Secrets `certificate` and `account`. None of the three
# is in this file, so applying it again keeps them.
apiVersion: v1
kind: Namespace
metadata:
  name: https
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: traefik, namespace: https}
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
  - {kind: ServiceAccount, name: traefik, namespace: https}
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
metadata: {name: traefik, namespace: https}
spec:
  type: LoadBalancer
  # Each node uses its own Traefik, so no connection goes to the Traefik of a dead node, and Traefik sees the client's address.
  externalTrafficPolicy: Local
  selector: {app: traefik}
  ports:
    - {name: web, port: 80, targetPort: web}
    - {name: websecure, port: 443, targetPort: websecure, nodePort: 30443}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: traefik, namespace: https}
spec:
  selector:
    matchLabels: {app: traefik}
  # A node answers only while its own Traefik runs, so the new pod starts before the old pod ends.
  updateStrategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  template:
    metadata:
      labels: {app: traefik}
    spec:
      serviceAccountName: traefik
      # Traefik reads variables that begin with its name as settings.
      enableServiceLinks: false
      tolerations:
        - {operator: Exists, effect: NoSchedule}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: main
          image: traefik:v3.7.9
          args:
            - --entryPoints.web.address=:8880
            - --entryPoints.web.http.redirections.entryPoint.to=:443
            # Only the Ingress `challenge` has a higher priority.
            - --entryPoints.web.http.redirections.entryPoint.priority=1000000
            - --entryPoints.websecure.address=:8443
            - --entryPoints.websecure.http.tls=true
            - --providers.kubernetesIngress.ingressEndpoint.publishedService=https/traefik
            # Sends to cluster IPs. On a busy node, Traefik needs longer to reload its list of pods than a withdrawn pod waits.
            - --providers.kubernetesIngress.nativeLBByDefault=true
            # An idle connection to a pod on a dead node would make a later request hang.
            - --serversTransport.forwardingTimeouts.idleConnTimeout=2s
            - --global.checkNewVersion=false
          ports:
            - {name: web, containerPort: 8880}
            - {name: websecure, containerPort: 8443}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
          readinessProbe:
            # Traefik listens before it has loaded the Ingresses, and answers 404 until then.
            initialDelaySeconds: 5
            periodSeconds: 2
            tcpSocket: {port: web}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata: {name: challenge, namespace: https}
spec:
  # lego runs in an init container, so its pod is not ready yet.
  publishNotReadyAddresses: true
  selector: {app: certificate}
  ports:
    - port: 8080
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: challenge
  namespace: https
  annotations:
    traefik.ingress.kubernetes.io/router.entrypoints: web
    traefik.ingress.kubernetes.io/router.priority: "1000001"
spec:
  ingressClassName: traefik
  # Traefik watches this Secret, and offers the certificate for its host names to the Ingresses of all namespaces.
  tls:
    - secretName: certificate
  rules:
    - http:
        paths:
          - path: /.well-known/acme-challenge/
            pathType: Prefix
            backend:
              service: {name: challenge, port: {number: 8080}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: certificate, namespace: https}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: certificate, namespace: https}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [certificate, account]
    verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: certificate, namespace: https}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: certificate}
subjects:
  - {kind: ServiceAccount, name: certificate, namespace: https}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: certificate, namespace: https}
spec:
  # With one retry, a wrong host name costs 8 failed validations a day. Let's Encrypt allows 5 an hour.
  # `@every` counts from the creation, so clusters do not all ask in the same minute, and lego needs no random delay.
  schedule: "@every 6h"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: 600
      template:
        metadata:
          labels: {app: certificate}
        spec:
          serviceAccountName: certificate
          restartPolicy: Never
          terminationGracePeriodSeconds: 1
          securityContext:
            runAsNonRoot: true
            runAsUser: 65534
            runAsGroup: 65534
            seccompProfile: {type: RuntimeDefault}
          volumes:
            - {name: work, emptyDir: {}}
            - {name: account, secret: {secretName: account, optional: true}}
            - {name: certificate, secret: {secretName: certificate, optional: true}}
          initContainers:
            # The authority issues few certificates for the same names, so ask for none that kubectl could not store.
            - name: check
              image: &kubectl registry.k8s.io/kubectl:v1.34.0
              args: [auth, can-i, patch, secret/certificate]
              securityContext: &restricted
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
            # lego's own server listens only during a challenge, which is too late to test the way to it.
            - name: challenge
              image: &busybox busybox:1.37
              restartPolicy: Always
              command: [sh, -c, "mkdir -p /work/www/.well-known/acme-challenge && exec httpd -f -p 8080 -h /work/www"]
              volumeMounts: &work
                - {name: work, mountPath: /work}
              securityContext: *restricted
            - name: lego
              image: goacme/lego:v4.35.2
              envFrom:
                - configMapRef: {name: settings}
              workingDir: /work
              command: [sh, -c]
              args:
                - |
                  mkdir -p accounts certificates www/.well-known/acme-challenge
                  [ ! -e /account/accounts.tgz ] || tar -xzf /account/accounts.tgz
                  # Saves the result for the container `result`, so that kubectl stores a new account even if the order fails.
                  (
                    set -eu
                    : "${email:?is missing in the ConfigMap settings}" "${hosts:?is missing in the ConfigMap settings}"
                    : "${directory:=https://acme-v02.api.letsencrypt.org/directory}"
                    if [ "${ca:-}" ]; then echo "$ca" >ca.crt && export LEGO_CA_CERTIFICATES=ca.crt; fi
                    set -- $(echo "$hosts" | tr ,A-Z ' a-z' | xargs -n 1 | sort -u)
                    echo "$directory $email $*" >request

                    # `renew` needs an account, and neither notices a new host name nor drops an old one.
                    action=run
                    if cmp -s request /certificate/request && [ -e "accounts/$(echo "$directory" | cut -d / -f 3 | tr : _)/$email/account.json" ]; then
                      cp /certificate/tls.crt "certificates/$(cat /certificate/name 2>/dev/null || echo "$1").crt"
                      action="renew --days ${renewDays:-30} --no-random-sleep"
                    fi

                    # A failed validation counts against the rate limit, so first wait until Traefik reaches this pod.
                    touch "www/.well-known/acme-challenge/$HOSTNAME"
                    timeout 120 sh -c "until timeout 5 wget -q -O /dev/null http://traefik/.well-known/acme-challenge/$HOSTNAME 2>/dev/null; do sleep 1; done" ||
                      { echo 'Traefik does not reach this pod. See: bosun describe daemonset traefik -n https' && exit 1; }
                    # The other nodes learn of this pod at about the same time.
                    sleep 2

                    /lego --path . --server "$directory" --email "$email" --accept-tos --http --http.webroot www $(printf ' -d %s' "$@") $action
                    # lego writes a key only for a new certificate, and names its files after the first host in punycode.
                    for key in certificates/*.key; do
                      [ ! -e "$key" ] || { basename "$key" .key >name && mv "${key%.key}.crt" tls.crt && mv "$key" tls.key; }
                    done
                  ) >log 2>&1
                  echo $? >status

                  secret() {
                    printf '%s\n' --- 'apiVersion: v1' 'kind: Secret' "metadata: {name: $1}" "type: $2" data:
                    shift 2
                    for file; do echo "  $file: $(base64 -w 0 "$file")"; done
                  }
                  tar -czf accounts.tgz accounts || exit 1
                  secret account Opaque accounts.tgz >secrets.yaml
                  [ ! -e tls.key ] || secret certificate kubernetes.io/tls tls.crt tls.key request name >>secrets.yaml
              volumeMounts:
                - {name: work, mountPath: /work}
                - {name: account, mountPath: /account}
                - {name: certificate, mountPath: /certificate}
              securityContext: *restricted
            # One request writes the certificate with its key, so a node's death cannot leave half of them.
            - name: store
              image: *kubectl
              args: [apply, --server-side, --force-conflicts, --validate=false, --filename=/work/secrets.yaml]
              volumeMounts: *work
              securityContext: *restricted
          containers:
            - name: result
              image: *busybox
              command: [sh, -c, "cat /work/log; exit $(cat /work/status)"]
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts: *work
              securityContext: *restricted
