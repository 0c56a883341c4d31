# See docs/guides/deploying.md. image.repository is required, and spaces or mailboxes.
image:
  repository: "" # Where you pushed the result of 'make image'.
  tag: "" # The default is the chart's appVersion.
  pullPolicy: IfNotPresent
  pullSecrets: [] # Names of Secrets.

replicas: 3

# The spaces that each pod joins. Each Secret holds a ticket under the key "ticket".
# Make it with "meshnode space invite SPACE --expires never", because later pods join with it too.
#   - name: lab
#     ticketSecret: lab-ticket
#     requireLabel: eu # Optional. See docs/guides/access.md.
#     relayTicketSecret: lab-mailbox # Optional: a mailbox to add, if the pod is an administrator.
#     relayLabel: eu # With relayTicketSecret, if the space requires a label.
spaces: []
# Where its changes and files must be before a pod stops: peer, or relay if every space has one.
stopWaitsFor: peer
stopSeconds: 60 # The longest wait for each space. Allow time to send your largest file.

# Mailboxes that the pod hosts as a relay, by name. They need "replicas: 1".
#   lab: {quota: 4GiB}
mailboxes: {}

# Nodes outside this release, as HOST:PORT.
peers: []

# Further keys of the configuration's [node] section, such as "history: 30d".
node:
  log_level: info
  json: true

# Encryption at rest. See docs/guides/encryption.md.
encryption:
  existingSecret: "" # A Secret that holds the nodes' secret under the key "secret".
  previousSecret: "" # The earlier Secret, while the pods change over to existingSecret.
  convert: false # Encrypt existing volumes. Otherwise a pod refuses an unencrypted volume.
  cost: low # default (256 MiB at each start), low (64 MiB), or minimal for a random secret.

# Keep each pod's files in a bucket. See docs/guides/cold-tier.md.
coldTier:
  url: "" # s3://BUCKET/PREFIX, with any settings in its query.
  existingSecret: "" # A Secret that holds an AWS credentials file under the key "credentials".

http:
  enabled: false
  tokenSecret: "" # A Secret that holds a bearer token under the key "token".
  tokenRole: write # read, write or admin
  tlsSecret: "" # A Secret of the type kubernetes.io/tls.
  plaintext: false # Serve without TLS, because a proxy or service mesh provides it.
  hosts: [] # Host names other than the Service's, such as that of an Ingress.
  origins: []
  auditReads: false

# Connectors by name, with the keys of their sections. With several replicas, each needs "nodes".
#   retrain:
#     driver: webhook
#     space: lab
#     nodes: 8f0c1d2e3a4b5c6d, 1a2b3c4d5e6f7081
#     url: https://ml.example/hooks/labels
#     secret_file: /run/connectors/hook.secret
sources: {}
sinks: {}
connectorSecrets: [] # Names of Secrets. Each of their keys becomes a file in /run/connectors.

# The Service in front of the ready pods, for HTTP clients and for peers outside the cluster.
service:
  type: ClusterIP
  annotations: {}
  # Keeps a client on one pod, so that it reads its own writes and can resume an event stream.
  sessionAffinity: ClientIP

# Use block storage. Kubernetes cannot change these values in an existing StatefulSet.
storage:
  size: 10Gi
  className: ""

clusterDomain: cluster.local
listenAddress: 0.0.0.0 # Use "[::]" in an IPv6 cluster.
# The time that a pod may take to check its store after a crash.
startupSeconds: 1800

resources:
  requests:
    cpu: 100m
    memory: 128Mi
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {} # The default prefers a different machine for each pod.
priorityClassName: ""
topologySpreadConstraints: [] # Without a labelSelector, a constraint selects this release's pods.

serviceAccount:
  create: false
  name: "" # The default is the StatefulSet's name with create, and otherwise "default".
  annotations: {}
  automount: false # The node does not use the Kubernetes API.

# Fields that replace the defaults: user and group 65532, no capabilities, and a read-only root.
# "auto" leaves a field to the cluster, as OpenShift needs for runAsUser, runAsGroup and fsGroup.
podSecurityContext: {}
securityContext: {}

# Items of the pod's env, envFrom, volumes and volumeMounts.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
