%YAML 1.1
---
# Trawl's configuration of Suricata 7 and 8. What is not set here has Suricata's default. Content changes single settings in
# site.yaml, and replaces this file by one of the same name.

# Variables that the common rule sets use.
vars:
  address-groups:
    HOME_NET: "[10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7,2000::/3]"
    # Any global IPv6 address may be the site's own, or a peer's.
    EXTERNAL_NET: "![10.0.0.0/8,172.16.0.0/12,192.168.0.0/16,fc00::/7]"
    AIM_SERVERS: "$EXTERNAL_NET"
    DC_SERVERS: "$HOME_NET"
    DNP3_CLIENT: "$HOME_NET"
    DNP3_SERVER: "$HOME_NET"
    DNS_SERVERS: "$HOME_NET"
    ENIP_CLIENT: "$HOME_NET"
    ENIP_SERVER: "$HOME_NET"
    HTTP_SERVERS: "$HOME_NET"
    MODBUS_CLIENT: "$HOME_NET"
    MODBUS_SERVER: "$HOME_NET"
    SMTP_SERVERS: "$HOME_NET"
    SQL_SERVERS: "$HOME_NET"
    TELNET_SERVERS: "$HOME_NET"
  port-groups:
    DNP3_PORTS: "20000"
    FILE_DATA_PORTS: "[$HTTP_PORTS,110,143]"
    FTP_PORTS: "21"
    GENEVE_PORTS: "6081"
    HTTP_PORTS: "80"
    MODBUS_PORTS: "502"
    ORACLE_PORTS: "1521"
    SHELLCODE_PORTS: "!80"
    SIP_PORTS: "[5060,5061]"
    SSH_PORTS: "22"
    TEREDO_PORTS: "3544"
    VXLAN_PORTS: "4789"

runmode: workers
# The feed through shared memory, with a ring for each thread.
pcap:
  - interface: trawl0
    # The CPU limit of the tap, rounded up.
    threads: {threads}
    snaplen: 65535
    checksum-checks: no
# The veth feed. Content that changes this section gets one.
af-packet:
  - interface: suricata0
    threads: {threads}
    cluster-id: 1
    cluster-type: cluster_flow
    defrag: yes
    use-mmap: yes
    tpacket-v3: yes
    block-size: 131072
    ring-size: 16384
    checksum-checks: no
capture:
  # A feed has no offloads, and changing them takes NET_ADMIN.
  disable-offloading: false

# The memory caps follow the memory limit of the tap.
stream:
  memcap: {stream-mib}mb
  # The feed leaves out the segments that a receiver discards. The other wrong checksums come from offload.
  checksum-validation: no
  # Connections that began before Suricata did are inspected too.
  midstream: true
  # So are those of which only one direction is mirrored.
  async-oneside: true
  reassembly:
    memcap: {reassembly-mib}mb
    depth: 1mb
    # Otherwise one urgent byte hides a pattern.
    urgent: {policy: oob, oob-limit-policy: drop}
flow:
  memcap: {flow-mib}mb
  hash-size: {flow-buckets}
  # The emergency mode begins only when these spare flows are used up.
  prealloc: 200
flow-timeouts:
  tcp:
    # The sensor starts the emergency mode when a memory cap is nearly full, so that idle connections make room.
    emergency-established: 10
defrag:
  memcap: {defrag-mib}mb
vlan:
  # Many switches tag only one direction of what they mirror.
  use-for-tracking: false
app-layer:
  protocols:
    # Suricata misses the end of a bypassed connection, and then a new one on the same ports.
    tls: {enabled: yes, encryption-handling: track-only, ja4-fingerprints: yes}
    ssh: {enabled: yes, encryption-handling: track-only}
    http:
      enabled: yes
      memcap: {http-mib}mb
      libhtp:
        default-config:
          personality: IDS
          request-body-limit: 100kb
          response-body-limit: 100kb
    # Rule sets hold rules for these, and a rule for a disabled protocol is an error.
    dnp3: {enabled: yes, detection-ports: {dp: 20000}}
    enip: {enabled: yes, detection-ports: {dp: 44818, sp: 44818}}
    modbus: {enabled: yes, detection-ports: {dp: 502}}

# The sensor refuses content that takes alerts or statistics out of eve.json. It sets their interval and the command socket
# on the command line.
stats:
  enabled: yes
outputs:
  - eve-log:
      enabled: yes
      filetype: regular
      filename: eve.json
      community-id: true
      types:
        # The sensor passes on a hash of the packet's headers, by which a capture marks it, and the rule's text.
        - alert:
            packet: yes
            metadata: {rule: {raw: yes}}
        - anomaly
        - stats{extra-types}
logging:
  default-log-level: notice
  outputs:
    - console:
        enabled: yes

include:
  - rule-files.yaml
  - site.yaml
