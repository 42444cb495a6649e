# Vector, as an agent on each sensor node: observations to Elasticsearch. Enter its address.
sources:
  trawl_pods:
    type: kubernetes_logs
    extra_label_selector: app.kubernetes.io/name=trawl-tap
    extra_field_selector: metadata.namespace=trawl-system
transforms:
  # Standard error is the sensor's own log, and what the containers of analyzers print is not to be trusted.
  trawl_stdout:
    type: filter
    inputs: [trawl_pods]
    condition: .stream == "stdout" && .kubernetes.container_name == "sensor"
  trawl_observations:
    type: remap
    inputs: [trawl_stdout]
    drop_on_error: true
    source: |
      . = object!(parse_json!(.message))
      .timestamp = parse_timestamp!(.event_time, format: "%+")
sinks:
  elasticsearch:
    type: elasticsearch
    inputs: [trawl_observations]
    endpoints: ["https://elasticsearch.example:9200"]
    bulk: {index: "trawl-%Y.%m.%d"}
    # An observation that is printed twice is stored once.
    id_key: id
    buffer: {type: disk, max_size: 1073741824}
