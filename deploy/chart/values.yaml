# One sensor node needs no values: docs/install/install.md.
# Credentials, a private key or a certificate can also be a Secret that you create yourself, under the name in the comment.

# The namespace of the release when empty.
namespace: ""

images:
  # Where the images of this release are. They are pinned by digest.
  registry: localhost/trawl
  pullSecrets: []

# On each sensor node: the last good rules and the spools of taps, the disk history, the archive, and without store.s3 the captures,
# the ledger and the search engine's data. The chart creates it. It must begin with /var/lib/trawl or /var/mnt/trawl.
dataDirectory: /var/lib/trawl

store:
  # A name for status.artifact.profile.
  profile: evidence
  # {endpoint, bucket, region}: docs/install/stores.md. Without it, captures are kept in dataDirectory, and only one node can be a sensor.
  s3: {}
  # Each {access-key-id, secret-access-key}, or what docs/install/stores.md describes.
  credentials:
    runner: {} # trawl-store-runner
    operator: {} # trawl-store-operator
    gateway: {} # trawl-store-gateway
    ledger: {} # trawl-ledger-operator
  # Gives the pods a token for the audience sts.amazonaws.com.
  webIdentity: false

audit:
  # The bucket of the ledger, with object lock. Required with store.s3, and refused without it.
  s3: {}
  lockDays: 400
  # Without store.s3: keeps the ledger on a PersistentVolume. Otherwise it is in dataDirectory. Records do not move.
  volume: false

retention:
  ceiling: 30d
  # A CaptureJob is deleted 30 days after its retention has ended, unless you add deleteExpiredJobs: false.

# Without publicKeys, the operator generates the signing key. `trawlctl keys generate` makes a key of your own.
signing:
  publicKeys: []
  privateKey: "" # trawl-manifest-key
  # Generates a key although publicKeys has some. Those stay trusted.
  generate: false

gateway:
  # Where trawlctl finds it. Without a URL, downloads go through the API server.
  url: ""
  # The only authorities that trawlctl trusts for the gateway and the store. Empty: those of the user's machine.
  caPem: ""
  # The operator issues the certificate. It always does when there is neither a URL nor a certificate.
  issueCertificate: false
  certificate: "" # trawl-gateway-tls
  privateKey: ""

# A release adds the digests of these images. Suricata gets the rules of ET Open. `config.analyzers` has the other settings. If you name
# an image there, neither image below is used, and neither is ET Open. With an empty image, a tap that enables the analyzer is Degraded.
analyzers:
  suricata: {image: "docker.io/jasonish/suricata:8.0.9"}
  zeek: {image: "docker.io/zeek/zeek:8.0.12"}

# What the NetworkPolicies allow: docs/install/network.md. An empty list gets a default from the cluster and the values. Entries replace it:
# {cidr, port}, {namespaceSelector, podSelector, port}, {port} for any address, `default` to keep the default too, or `none`.
network:
  # Required with `helm template` and Argo CD, which see no cluster, such as [{port: 6443}].
  # With a cidr here, an empty store or content allows nothing, and an empty webhooks allows only these addresses.
  apiServer: []
  # Who may call port 9443 of the operator.
  webhooks: []
  store: []
  # Servers of rules, registries of overlays and their proxy. The entry `dns` adds the resolver.
  content: []
  dns: []
  # What trawl-mirror may reach. Required with portMirror.secrets; `default` is port 443 of every address.
  switches: []
  # The engine of search.url. The default is the ports of its URLs, also with a cidr in apiServer.
  search: []
  # The receivers of notifications. The default is the ports of their URLs, also with a cidr in apiServer. Required for a URL in your own Secret.
  notifications: []
  # Allows Cilium's entity kube-apiserver, by a CiliumNetworkPolicy, in place of the default of apiServer.
  cilium: false

# Messages about severe alerts, finished captures and blind sensors: docs/detect/notifications.md.
notifications:
  # The name of this installation in messages. Empty: the namespace.
  installation: ""
  # How long a sensor must be blind, or no longer blind, before a message is sent.
  blindSeconds: 60
  # Each {name, format, url or urlSecret}, and optionally topics, tokenSecret, caPem, proxy, labels and severityInName, such as
  # {name: chat, format: slack, urlSecret: chat-url}.
  receivers: []
  # The URLs and tokens that urlSecret and tokenSecret name.
  secrets: {} # trawl-notifications

# PodMonitor, alerts and dashboards, for the Prometheus operator.
monitoring:
  enabled: false

# The last packets of each tap in memory: docs/investigate/history.md.
history:
  # Memory for each tap, up to 4Gi, or auto for a share of memoryLimit. Empty: 64Mi, or auto with a time or a memoryLimit.
  # The capture daemon requests memory for one such tap.
  size: ""
  # The most memory for the starts of each tap's flows, as far as memoryLimit leaves room. "0" turns it off.
  # Empty: twice the size, but at most 64Mi more than the size.
  flowsSize: ""
  # How long packets stay, such as 30s, as far as the size allows. Empty: as long as there is room.
  time: ""
  # The memory limit of the capture daemon. It is the only setting needed, because the daemon divides it. Empty: 896Mi.
  memoryLimit: ""

# The capture daemon: docs/install/requirements.md.
captured:
  # The CPU that its pod requests, such as 2 or 500m. Empty: 1.
  cpuRequest: ""
  # With 1 to 1000, it polls mirror interfaces for so many microseconds at a time, and takes a whole CPU for each receive thread.
  busyPollMicroseconds: 0

# Further UDP ports on which the capture daemon decodes VXLAN, Geneve and TZSP, such as [10800]: docs/detect/network-taps.md#remote-mirrors.
tunnelPorts: []

# With a size, such as 100Gi or 25%, every packet of each tap is kept on the disk of its node: docs/investigate/history.md.
diskHistory:
  size: ""
  keepFree: 20%
  maxAge: 24h
  # Bytes a second, such as 200M.
  maxRate: ""
  maxCpuPercent: 100
  # Keeps only so much of each flow, such as 64Ki.
  cutOff: ""
  # Keeps only the start and the end of each TLS, QUIC or SSH flow.
  cutEncrypted: false
  # Uses a key that a reboot forgets, instead of the archive's key.
  encrypted: false

# The archive of alert flows on each sensor node. It stays empty until a policy is armed: docs/investigate/archive.md.
archive:
  # For all taps of the node, such as 50Gi or 25%. "0" stores nothing. Empty: 10% of the file system.
  size: ""
  # Empty: 17%, because the kubelet evicts pods when less than 15% is free.
  keepFree: ""
  # What each tap's flow history may write a day into the archive's directory, such as 2T or 100%. Empty: 50% of the file system.
  flowHistoryDailyWrites: ""
  # Your own Secret, whose entry `key` has the 32 bytes that encrypt the archive and the histories on disk. Empty: a generated key.
  keySecret: ""
  # Empty: `archive` in dataDirectory, or /var/lib/trawl/archive with store.s3 and a dataDirectory in /var/mnt. Flows do not move.
  directory: ""

# Keeps observations in VictoriaLogs, for `trawlctl alerts` and `trawlctl search`: docs/install/search-engine.md.
search:
  enabled: false
  # 1.50 or newer. A release adds its digest.
  image: docker.io/victoriametrics/victoria-logs:v1.52.0
  # Whole days.
  retention: 30d
  # Above this size the oldest days are deleted, but never the newest two.
  size: 10Gi
  # With less free space, nothing more is stored. Empty: 1Gi on a volume. In a directory below /var/lib it is a sixth of the
  # node's disk, if Helm can read that from the cluster, and otherwise 20Gi.
  keepFree: ""
  # Without store.s3: keeps the data on a PersistentVolume. Otherwise it is in dataDirectory. Data does not move.
  volume: false
  volumeSize: 20Gi
  # Implies a volume. Empty: the cluster's default.
  storageClass: ""
  # With store.s3: keeps the data in dataDirectory of the sensor node with this hostname, in place of a volume.
  node: ""
  # Merged into {requests: {cpu: 20m, memory: 128Mi}, limits: {memory: 1Gi}}.
  resources: {}
  # An engine of your own, in place of all of the above but `enabled`. For a cluster, its vlselect and its vlinsert.
  url: ""
  insertUrl: ""
  # ACCOUNT:PROJECT. Empty: 0:0.
  tenant: ""
  # {token} or {username, password}.
  credentials: {} # trawl-search
  # The only authorities to trust for it. Empty: the public ones.
  caPem: "" # ca.crt in trawl-search

# Pod names in the records and captures of node taps. The worker may then read the pods of all namespaces: docs/detect/hubble.md#pod-names.
podNames:
  enabled: false

# Captures of the flows that Cilium denies: docs/detect/hubble.md.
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
  # For nodes that enforce SELinux: the type of the pods that mount directories of the node, such as spc_t. docs/install/platforms.md.
  type: ""

openshift:
  # Adds SecurityContextConstraints, and makes spc_t the default of seLinux.type.
  enabled: false

portMirror:
  # Names of the Secrets of your switches. With at least one, trawl-mirror is installed: docs/detect/port-mirror.md.
  secrets: []

# More of trawl.yaml, such as `sensor` or `content`: docs/reference/configuration.md. sensor.stateDirectory is `sensor` in dataDirectory unless
# you set it, or use store.s3 with a dataDirectory in /var/mnt. With "", the last good rules and the spools are lost with the pod of a tap.
config: {}

# Merged into objects, by kind and name. Lists are replaced. For example:
#   Service/trawl-gateway: {spec: {type: LoadBalancer, externalTrafficPolicy: Local}}
patches: {}
