# Fluent Bit 3.2 or newer, on each sensor node: observations to Loki. Set LOKI_HOST and LOKI_PORT.
service:
  flush: 1
  storage.path: /var/lib/fluent-bit
parsers:
  - name: trawl-observation
    format: json
pipeline:
  inputs:
    - name: tail
      tag: trawl
      path: /var/log/pods/trawl-system_trawl-tap-*/sensor/*.log
      multiline.parser: cri
      read_from_head: true
      refresh_interval: 5
      db: /var/lib/fluent-bit/trawl.db
      storage.type: filesystem
  filters:
    # Standard error is the sensor's own log.
    - {name: grep, match: trawl, regex: stream ^stdout$}
    - {name: parser, match: trawl, key_name: log, parser: trawl-observation}
  outputs:
    - name: loki
      match: trawl
      host: ${LOKI_HOST}
      port: ${LOKI_PORT}
      # A field that becomes a label is removed from the line.
      labels: job=trawl
      retry_limit: no_limits
      storage.total_limit_size: 1G
