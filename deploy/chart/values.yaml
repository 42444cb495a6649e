# docs/install.md explains what must exist before: buckets, users, the signing key.
# A Secret whose value is left empty here is not created: create it yourself, under the name in the comment.

# That of the release when empty.
namespace: ""

images:
  # Where you have pushed the images of this release. They are pinned by digest.
  registry: localhost/trawl
  pullSecrets: []

store:
  # A name for status.artifact.profile.
  profile: evidence
  # {endpoint, bucket, region}, as in docs/configuration.md. Without it, captures are kept in /var/lib/trawl/captures of
  # the one sensor node. Create it first: install -d -o 65532 -g 65532 -m 0750 /var/lib/trawl/captures
  s3: {}
  # Each {access-key-id, secret-access-key}, or what docs/store-credentials.md describes.
  credentials:
    runner: {} # trawl-store-runner
    operator: {} # trawl-store-operator
    gateway: {} # trawl-store-gateway
    ledger: {} # trawl-ledger-operator
  # Gives the pods a token for the audience sts.amazonaws.com.
  webIdentity: false

audit:
  # The bucket of the ledger, with object lock. Required with store.s3.
  s3: {}
  lockDays: 400
  # Without store.s3: keeps the ledger on a PersistentVolume. Otherwise it ends with the operator's pod.
  volume: false

retention:
  ceiling: 30d

# From `trawlctl keys generate`.
signing:
  publicKeys: []
  privateKey: "" # trawl-manifest-key

gateway:
  # Where trawlctl finds it, and the authorities to trust for it and for the store.
  url: ""
  caPem: ""
  certificate: "" # trawl-gateway-tls
  privateKey: ""

# What the NetworkPolicies allow: docs/network.md. An empty list gets a default that needs no addresses. Entries replace it:
# {cidr, port}, {namespaceSelector, podSelector, port}, {port} for any address, `default` to keep the default too, or `none`.
network:
  # With a cidr here, an empty store or content allows nothing, and an empty webhooks allows only these addresses.
  apiServer: []
  # Who may call port 9443 of the operator.
  webhooks: []
  store: []
  # Servers of rules, registries of overlays and their proxy. The entry `dns` adds the resolver.
  content: []
  dns: []
  # What trawl-mirror may reach. The default is port 443; SSH needs an entry.
  switches: []
  # Allows Cilium's entity kube-apiserver, by a CiliumNetworkPolicy, in place of the default of apiServer.
  cilium: false

# PodMonitor, alerts and dashboards, for the Prometheus operator.
monitoring:
  enabled: false

# The last packets of each tap in memory: docs/history.md.
history:
  # Memory for each tap, up to 4Gi, or auto for a share of memoryLimit. Empty: 64Mi, or auto with a time. captured
  # requests memory for one such tap.
  size: ""
  # How long packets stay, such as 30s, as far as the size allows. Empty: as long as there is room.
  time: ""
  # The memory limit of captured. Each tap needs twice its size, and 64Mi for each interface. Empty: 768Mi.
  memoryLimit: ""

# With a size, such as 100Gi or 25%, every packet of each tap is kept on the disk of its node: docs/history.md.
diskHistory:
  size: ""
  keepFree: 20%
  maxAge: 24h
  # Bytes a second, such as 200M.
  maxRate: ""
  maxCpuPercent: 100
  # Keeps only so much of each flow, such as 64Ki.
  cutOff: ""
  # With a key that a reboot forgets.
  encrypted: false

# Captures of the flows that Cilium denies: docs/hubble.md.
hubble:
  enabled: false
  # Empty: https://hubble-relay.kube-system.svc:443, which needs the Secret trawl-hubble-tls. Cilium's own default is a Relay
  # without TLS: http://hubble-relay.kube-system.svc:80
  relay: ""
  # A name in the certificate of Relay. Empty: instance.hubble-relay.cilium.io.
  serverName: ""
  # With Cluster Mesh: the name of this cluster, Cilium's value cluster.name.
  cluster: ""

seLinux:
  # For nodes that enforce SELinux: the type of the pods that mount directories of the node, such as spc_t. docs/platforms.md.
  type: ""

openshift:
  # Adds SecurityContextConstraints, and makes spc_t the default of seLinux.type.
  enabled: false

portMirror:
  # Names of the Secrets of your switches. With at least one, trawl-mirror is installed: docs/port-mirror.md.
  secrets: []

# More of trawl.yaml, such as `analyzers`: docs/configuration.md.
config: {}

# Merged into objects, by kind and name. Lists are replaced. For example:
#   Service/trawl-gateway: {spec: {type: LoadBalancer, externalTrafficPolicy: Local}}
patches: {}
