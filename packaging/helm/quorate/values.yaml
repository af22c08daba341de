# Pods. More of them may be added at any time; the cluster moves replicas to them by itself.
# Fewer: first `quorate node remove` the nodes of the highest pods, then set confirmScaleDown to the new number, too.
replicas: 3
confirmScaleDown: 0

# The first pods, which form the cluster. Later pods join through them. Raise it only when a single pod gets company.
seeds: 3

# closed: clients must log in, and the nodes prove with a secret that they belong together.
# open: whoever reaches the pods may read, write and delete everything.
access: closed

image:
  repository: quorate
  tag: "" # that of the chart
  pullPolicy: IfNotPresent
  pullSecrets: []

# The data of each node. Volumes stay when the chart is removed. Kubernetes refuses to change these values later: patch the claims.
storage:
  size: 100Gi
  className: "" # the default one of Kubernetes

# Without a limit on processors: a node that is held back looks dead to the others.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 2Gi

# Settings of the nodes, as in docs/configuration.md: `log.writer_threads: 4`.
settings: {}

# The failure domain of all pods. Empty: the zone of each pod, which Kubernetes tells from 1.35 on.
rack: ""

# Clients outside of Kubernetes reach each pod by an address of its own: POD.domain.
outside:
  domain: "" # kafka.example.com; empty: nobody does
  port: 7102
  type: LoadBalancer
  annotations: {} # "POD" in a value is replaced by the name of the pod

# For the Prometheus operator.
monitor:
  enabled: false
  endpoint: {} # scheme, basicAuth, tlsConfig: a closed cluster shows its metrics only to logins, by HTTPS

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
