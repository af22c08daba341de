# The number of pods. You can scale up at any time; the cluster reassigns replicas to new pods automatically.
# To scale down, first run `quorate node remove` for the nodes of the highest-numbered pods, then set both replicas and
# confirmScaleDown to the new number.
replicas: 3
confirmScaleDown: 0

# The number of pods that form the cluster. Later pods join through them. Raise it only when scaling up from one pod.
seeds: 3

# closed: clients must log in, and the nodes authenticate each other with a shared secret.
# open: no authentication. Anyone who can reach the pods can read, write and delete everything.
access: closed
# The name of a Secret whose key `secret` holds the output of `quorate tls secret`. If empty, the chart generates one.
# Required with Argo CD and `helm template`, which would generate a different one each time.
existingSecret: ""

# IPv4, or IPv6 if pods have IPv6 addresses. With IPv6, the nodes also accept IPv4.
ipFamily: IPv4

image:
  repository: quorate
  tag: "" # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

# The data volume of each node. Volumes are kept when the chart is uninstalled. Kubernetes rejects later changes to
# these values; patch the PersistentVolumeClaims instead.
storage:
  size: 100Gi
  className: "" # defaults to the default StorageClass

# There is no CPU limit, because a throttled node appears dead to the others.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 2Gi

# The bucket for backups and tiered topics; see docs/operations/backup.md. `quorate archive enable` then starts the backup. For a
# directory, give its path and mount a ReadWriteMany volume with extraVolumes. Further archive.* keys go into settings.
archive:
  url: "" # for example s3://logs/prod
  # The name of a Secret whose key `credentials` holds a credentials file of the AWS CLI. Otherwise set
  # archive.credentials in settings, for example to web-identity, together with serviceAccountName.
  existingSecret: ""
  # The archive from which a new installation is restored.
  restoreFrom: ""
serviceAccountName: ""

# Node settings, as in docs/reference/configuration.md: `log.writer_threads: 4`.
settings: {}
# Additional volumes of the pods, such as a Secret with the files for tls.cert, tls.key and tls.client_ca.
extraVolumes: []
extraVolumeMounts: []

# The failure domain of all pods. If empty, each pod uses its zone, which Kubernetes provides since version 1.35.
rack: ""

# Clients outside Kubernetes reach each pod at its own address: POD.domain.
outside:
  domain: "" # for example kafka.example.com; empty disables external access
  port: 7102
  type: LoadBalancer
  annotations: {} # "POD" in a value is replaced by the name of the pod

# For the Prometheus operator.
monitor:
  enabled: false
  endpoint: {} # scheme, basicAuth, tlsConfig: with access=closed, metrics require a login over HTTPS

nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
podAnnotations: {}
