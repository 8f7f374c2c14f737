# Like seeds.yaml, for network_cases.py.
Service:
  base: {spec: {ports: [{port: 80}]}}
  seeds:
  - spec: {selector: {a: b}}
  - spec: {clusterIP: None}
  - spec: {type: NodePort, ports: [{name: a, targetPort: http}, {name: b, port: 80, protocol: UDP}]}
  - spec: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerClass: a.b/c, loadBalancerSourceRanges: [192.0.2.0/24]}
  - spec: {type: ExternalName, externalName: a.example}
  - spec: {sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 5}}, externalIPs: [192.0.2.1]}
Endpoints:
  base: {subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]}
  seeds:
  # Bosun writes the Endpoints of the Service seed-0.
  - metadata: {name: by-hand}
  - subsets: [{notReadyAddresses: [{ip: 192.0.2.2}], ports: [{name: b}, {name: a, port: 81}]}]
EndpointSlice:
  base: {addressType: IPv4, endpoints: [{addresses: [192.0.2.1]}], ports: [{port: 80}]}
  seeds:
  - {}
  - endpoints: [{conditions: {ready: true}, hints: {forZones: [{name: z}], forNodes: [{name: n}]}}]
  - {addressType: IPv6, endpoints: [{addresses: ["2001:db8::2"]}]}
  - {addressType: FQDN, endpoints: [{addresses: [a.example]}]}
Ingress:
  base: {}
  seeds:
  - spec: {rules: [{host: a.example, http: {paths: [{path: /p, pathType: Prefix, backend: {service: {name: s, port: {number: 80}}}}]}}]}
  - spec: {defaultBackend: {service: {name: s, port: {name: http}}}, tls: [{hosts: [a.example], secretName: s}]}
  - spec: {rules: [{http: {paths: [{pathType: ImplementationSpecific, backend: {resource: {kind: K, name: n}}}]}}]}
  - {metadata: {annotations: {kubernetes.io/ingress.class: a}}, spec: {rules: [{host: a.example}]}}
IngressClass:
  base: {spec: {controller: example.com/c}}
  seeds:
  - {}
  - spec: {parameters: {kind: K, name: n}}
  - spec: {parameters: {kind: K, name: n, scope: Namespace, namespace: n}}
NetworkPolicy:
  base: {spec: {podSelector: {matchLabels: {a: b}}}}
  seeds:
  - {}
  - spec: {ingress: [{ports: [{port: 80}], from: [{podSelector: {}, namespaceSelector: {matchExpressions: [{key: k, operator: Exists}]}}]}]}
  - spec: {policyTypes: [Ingress, Egress], egress: [{ports: [{port: 80, endPort: 90}], to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.0/25]}}]}]}
