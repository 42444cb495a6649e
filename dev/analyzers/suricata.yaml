%YAML 1.1
---
# The Suricata of dev/demo. With `packet`, a capture marks the very packet that raised an alert.
classification-file: /etc/suricata/classification.config
af-packet:
  - {interface: default, threads: 1, cluster-id: 77, cluster-type: cluster_flow, use-mmap: yes}
outputs:
  - eve-log:
      enabled: yes
      filename: eve.json
      types:
        - alert:
            packet: yes
