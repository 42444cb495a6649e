---
# An ingest pipeline of OpenSearch or Elasticsearch. docs/detect/observations.md says how to install it. The server needs the first line.
description: Maps Trawl's observations to the Elastic Common Schema. Fields without a name there stay under trawl.
processors:
  - rename: {field: schema_version, target_field: trawl.schema_version}
  - rename: {field: id, target_field: trawl.id}
  - rename: {field: event_time, target_field: trawl.event_time}
  - rename: {field: observed_at, target_field: trawl.observed_at}
  - rename: {field: source, target_field: trawl.source}
  - rename: {field: tap, target_field: trawl.tap}
  - rename: {field: target, target_field: trawl.target}
  - rename: {field: observation_type, target_field: trawl.observation_type}
  - rename: {field: details, target_field: trawl.details}
  - rename: {field: flow, target_field: trawl.flow, ignore_missing: true}
  - rename: {field: duplication, target_field: trawl.duplication, ignore_missing: true}

  # An observation that arrives twice gets the same index and id, and is stored once.
  - set: {field: "@timestamp", value: "{{{trawl.event_time}}}"}
  - remove: {field: trawl.event_time}
  - date_index_name: {field: "@timestamp", index_name_prefix: trawl-, date_rounding: d, date_formats: [ISO8601]}
  - set: {field: _id, value: "{{{trawl.id}}}"}

  - set: {field: ecs.version, value: 9.4.0}
  - set: {field: event.module, value: trawl}
  - set: {field: event.dataset, value: "trawl.{{{trawl.observation_type}}}"}
  - set: {field: event.kind, value: event}
  - set: {field: event.kind, value: alert, if: "['signature', 'notice'].contains(ctx.trawl.observation_type)"}
  - set: {field: event.category, value: [network]}
  - append: {field: event.category, value: intrusion_detection, if: "ctx.event.kind == 'alert'"}
  - set: {field: event.type, value: [info]}
  - set: {field: event.type, value: [connection], if: "ctx.trawl.observation_type == 'connection'"}
  - set: {field: observer.type, value: ids}
  - rename: {field: trawl.id, target_field: event.id, ignore_missing: true}
  - rename: {field: trawl.observed_at, target_field: event.created, ignore_missing: true}
  - rename: {field: trawl.source.kind, target_field: observer.product, ignore_missing: true}
  - rename: {field: trawl.source.version, target_field: observer.version, ignore_missing: true}
  - rename: {field: trawl.tap.name, target_field: observer.name, ignore_missing: true}
  - rename: {field: trawl.target.node, target_field: observer.hostname, ignore_missing: true}
  - rename: {field: trawl.target.interface, target_field: observer.ingress.interface.name, ignore_missing: true}

  - rename: {field: trawl.flow.source.ip, target_field: source.ip, ignore_missing: true}
  - rename: {field: trawl.flow.source.port, target_field: source.port, ignore_missing: true}
  - rename: {field: trawl.flow.destination.ip, target_field: destination.ip, ignore_missing: true}
  - rename: {field: trawl.flow.destination.port, target_field: destination.port, ignore_missing: true}
  - rename: {field: trawl.flow.protocol, target_field: network.transport, ignore_missing: true}
  - rename: {field: trawl.flow.community_id, target_field: network.community_id, ignore_missing: true}
  - rename: {field: trawl.flow.vlan, target_field: network.vlan.id, ignore_missing: true}
  - set: {field: network.transport, value: ipv6-icmp, if: "ctx.network?.transport == 'icmp6'"}

  - rename: {field: trawl.details.signature.rule_id, target_field: rule.id, ignore_missing: true}
  - rename: {field: trawl.details.signature.revision, target_field: rule.version, ignore_missing: true}
  - rename: {field: trawl.details.signature.message, target_field: rule.name, ignore_missing: true}
  - rename: {field: trawl.details.signature.category, target_field: rule.category, ignore_missing: true}
  - rename: {field: trawl.details.signature.severity, target_field: event.severity, ignore_missing: true}
  - rename: {field: trawl.details.signature.application_protocol, target_field: network.protocol, ignore_missing: true}
  - rename: {field: trawl.details.signature.path, target_field: url.path, ignore_missing: true}
  - rename: {field: trawl.details.signature.forwarded_for, target_field: network.forwarded_ip, ignore_missing: true}
  - rename: {field: trawl.details.signature.metadata.cve, target_field: vulnerability.id, ignore_missing: true}
  - rename: {field: trawl.details.signature.metadata.mitre_tactic_id, target_field: threat.tactic.id, ignore_missing: true}
  - rename: {field: trawl.details.signature.metadata.mitre_technique_id, target_field: threat.technique.id, ignore_missing: true}
  - gsub: {field: vulnerability.id, pattern: "^(?i:CVE[-_])?(\\d{4})[-_]", replacement: CVE-$1-, ignore_missing: true}
  - rename: {field: trawl.details.notice.name, target_field: rule.name, ignore_missing: true}
  - rename: {field: trawl.details.notice.message, target_field: message, ignore_missing: true}

  - rename: {field: trawl.details.connection.service, target_field: network.protocol, ignore_missing: true}
  - rename: {field: trawl.details.connection.source_bytes, target_field: source.bytes, ignore_missing: true}
  - rename: {field: trawl.details.connection.source_packets, target_field: source.packets, ignore_missing: true}
  - rename: {field: trawl.details.connection.destination_bytes, target_field: destination.bytes, ignore_missing: true}
  - rename: {field: trawl.details.connection.destination_packets, target_field: destination.packets, ignore_missing: true}
  - split: {field: network.protocol, separator: ",", ignore_missing: true}
  - rename: {field: trawl.details.dns.query, target_field: dns.question.name, ignore_missing: true}
  - rename: {field: trawl.details.dns.query_type, target_field: dns.question.type, ignore_missing: true}
  - rename: {field: trawl.details.dns.response_code, target_field: dns.response_code, ignore_missing: true}
  - rename: {field: trawl.details.http.method, target_field: http.request.method, ignore_missing: true}
  - rename: {field: trawl.details.http.host, target_field: url.domain, ignore_missing: true}
  - rename: {field: trawl.details.http.path, target_field: url.path, ignore_missing: true}
  - rename: {field: trawl.details.http.user_agent, target_field: user_agent.original, ignore_missing: true}
  - rename: {field: trawl.details.http.status_code, target_field: http.response.status_code, ignore_missing: true}
  - rename: {field: trawl.details.http.request_bytes, target_field: http.request.body.bytes, ignore_missing: true}
  - rename: {field: trawl.details.http.response_bytes, target_field: http.response.body.bytes, ignore_missing: true}
  - rename: {field: trawl.details.tls.cipher, target_field: tls.cipher, ignore_missing: true}
  - rename: {field: trawl.details.tls.server_name, target_field: tls.client.server_name, ignore_missing: true}
  - rename: {field: trawl.details.tls.established, target_field: tls.established, ignore_missing: true}
  - rename: {field: trawl.details.tls.resumed, target_field: tls.resumed, ignore_missing: true}
  - rename: {field: trawl.details.certificate.serial, target_field: file.x509.serial_number, ignore_missing: true}
  - rename: {field: trawl.details.certificate.subject, target_field: file.x509.subject.distinguished_name, ignore_missing: true}
  - rename: {field: trawl.details.certificate.issuer, target_field: file.x509.issuer.distinguished_name, ignore_missing: true}
  - rename: {field: trawl.details.certificate.not_before, target_field: file.x509.not_before, ignore_missing: true}
  - rename: {field: trawl.details.certificate.not_after, target_field: file.x509.not_after, ignore_missing: true}
  - rename: {field: trawl.details.certificate.dns_names, target_field: file.x509.alternative_names, ignore_missing: true}
  - rename: {field: trawl.details.file.name, target_field: file.name, ignore_missing: true}
  - rename: {field: trawl.details.file.mime_type, target_field: file.mime_type, ignore_missing: true}
  - rename: {field: trawl.details.file.total_bytes, target_field: file.size, ignore_missing: true}
  - rename: {field: trawl.details.file.md5, target_field: file.hash.md5, ignore_missing: true}
  - rename: {field: trawl.details.file.sha1, target_field: file.hash.sha1, ignore_missing: true}
  - rename: {field: trawl.details.file.sha256, target_field: file.hash.sha256, ignore_missing: true}

  # Values that ECS writes in another way.
  - convert: {field: rule.id, type: string, ignore_missing: true}
  - convert: {field: rule.version, type: string, ignore_missing: true}
  - convert: {field: network.vlan.id, type: string, ignore_missing: true}
  - script:
      # OpenSearch fails any script on a record with a number above 2^63, which a host can claim as the size of a file.
      if: "['signature', 'connection', 'dns', 'tls'].contains(ctx.trawl.observation_type)"
      source: |
        def details = ctx.trawl.details;
        if (details.signature != null) { ctx.message = ctx.rule.name; }
        def seconds = details.connection?.duration_seconds;
        if (seconds != null) { ctx.event.duration = Math.round(seconds * 1e9); }
        def answers = details.dns?.remove('answers');
        if (answers != null) {
          ctx.putIfAbsent('dns', [:]);
          ctx.dns.answers = answers.stream().map(answer -> ['data': answer]).collect(Collectors.toList());
        }
        def version = ['TLSv10': '1.0', 'TLSv11': '1.1', 'TLSv12': '1.2', 'TLSv13': '1.3'].get(details.tls?.version);
        if (version != null) {
          ctx.putIfAbsent('tls', [:]);
          ctx.tls.version = version;
          ctx.tls.version_protocol = 'tls';
        }
