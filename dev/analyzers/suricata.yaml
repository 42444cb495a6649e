%YAML 1.1
---
# The Suricata of dev/demo. With `packet`, a capture marks the very packet that raised an alert.
classification-file: /etc/suricata/classification.config
pcap:
  - {interface: trawl0, snaplen: 65535, checksum-checks: no}
outputs:
  - eve-log:
      enabled: yes
      filename: eve.json
      types:
        - alert:
            packet: yes
