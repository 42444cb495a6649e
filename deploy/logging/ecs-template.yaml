# An index template of OpenSearch or Elasticsearch, for what ecs-pipeline.yaml writes.
index_patterns: [trawl-*]
template:
  settings:
    # A number that a host made up, such as the size of a file, must not cost the whole record.
    index.mapping.ignore_malformed: true
  mappings:
    # A name that looks like a date stays text.
    date_detection: false
    dynamic_templates:
      - strings: {match_mapping_type: string, mapping: {type: keyword}}
    properties:
      "@timestamp": {type: date}
      message: {type: match_only_text}
      event.created: {type: date}
      event.duration: {type: long}
      source.ip: {type: ip}
      source.bytes: {type: long}
      destination.ip: {type: ip}
      destination.bytes: {type: long}
      network.forwarded_ip: {type: ip}
      url.path: {type: wildcard}
      file.size: {type: long}
      file.x509.not_before: {type: date}
      file.x509.not_after: {type: date}
      trawl.details.connection.duration_seconds: {type: double}
      trawl.details.notice.source_ip: {type: ip}
      trawl.details.signature.flow_start: {type: date}
      trawl.details.signature.unverified_ip: {type: ip}
      # Rules and scripts choose these names and their types, so they are stored and not indexed.
      trawl.details.signature.metadata: {type: object, enabled: false}
      trawl.details.log.fields: {type: object, enabled: false}
