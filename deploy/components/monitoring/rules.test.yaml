# Unit tests of rules.yaml, run by dev/tests/rules.sh with promtool.
rule_files: [rules.yml]
evaluation_interval: 1m
tests:
  - name: packet loss above 0.1 % fires with its share
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_packets_total{tap="lossy"}', values: '0+9900x20'}
      - {series: 'trawl_sensor_drops_total{tap="lossy"}', values: '0+100x20'}
      - {series: 'trawl_sensor_packets_total{tap="clean"}', values: '0+9999x20'}
      - {series: 'trawl_sensor_drops_total{tap="clean"}', values: '0+1x20'}
      # Drops are not measured, so there is no series and no alert.
      - {series: 'trawl_sensor_packets_total{tap="unmeasured"}', values: '0+9900x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: TrawlPacketsLost
        exp_alerts:
          - exp_labels: {severity: warning, tap: lossy}
            exp_annotations: {summary: a tap loses 1% of its packets}
  - name: a dead mirror fires although a rare broadcast changes its problem
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_problem{tap="dead",kind="Silent"}', values: '1x8 0x5'}
      - {series: 'trawl_sensor_problem{tap="dead",kind="BroadcastsOnly"}', values: '0x8 1x5'}
      - {series: 'trawl_sensor_problem{tap="half",kind="OneDirection"}', values: '1x14'}
    alert_rule_test:
      - eval_time: 11m
        alertname: TrawlSensorSilent
        exp_alerts:
          - exp_labels: {severity: warning, tap: dead}
            exp_annotations: {summary: no mirrored packet has arrived on a tap for longer than its maxSilence}
      - eval_time: 11m
        alertname: TrawlMirrorFault
        exp_alerts:
          - exp_labels: {severity: warning, tap: half, kind: OneDirection}
            exp_annotations: {summary: the mirror of a tap has the problem OneDirection}
  - name: losses in the ring fire although the series of an unmeasured NIC begins only with them
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_packets_total{tap="virtio"}', values: '0+9900x20'}
      - {series: 'trawl_sensor_drops_total{tap="virtio"}', values: '_x5 100+100x15'}
    alert_rule_test:
      - eval_time: 15m
        alertname: TrawlPacketsLost
        exp_alerts:
          - exp_labels: {severity: warning, tap: virtio}
            exp_annotations: {summary: a tap loses 1% of its packets}
  - name: no leader and two leaders fire, one leader does not
    interval: 1m
    input_series:
      - {series: 'trawl_leading{pod="a"}', values: '1x5 0x5 1x5'}
      - {series: 'trawl_leading{pod="b"}', values: '0x5 0x5 1x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: TrawlNoLeader, exp_alerts: []}
      - {eval_time: 4m, alertname: TrawlTwoLeaders, exp_alerts: []}
      - eval_time: 10m
        alertname: TrawlNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: 'no operator leads: captures neither start nor end'}
      - eval_time: 16m
        alertname: TrawlTwoLeaders
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: two operator replicas hold leadership}
  - name: missing operator and gateway fire without any series
    interval: 1m
    input_series: []
    alert_rule_test:
      - {eval_time: 1m, alertname: TrawlNoLeader, exp_alerts: []}
      - eval_time: 3m
        alertname: TrawlNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: 'no operator leads: captures neither start nor end'}
      - eval_time: 6m
        alertname: TrawlNoGateway
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: 'no gateway is running, so nothing can be downloaded'}
  - name: a running gateway does not fire
    interval: 1m
    input_series:
      - {series: 'trawl_gateway_streams_active{pod="a"}', values: '0x10'}
    alert_rule_test:
      - {eval_time: 8m, alertname: TrawlNoGateway, exp_alerts: []}
  - name: a failed capture fires once with its reason, an artifact mismatch separately
    interval: 1m
    input_series:
      - {series: 'trawl_capture_failures_total{reason="UploadFailed"}', values: '0x5 1x60'}
      - {series: 'trawl_capture_failures_total{reason="ArtifactMismatch"}', values: '0x5 1x60'}
      - {series: 'trawl_capture_failures_total{reason="TapInactive"}', values: '0x65'}
    alert_rule_test:
      - eval_time: 10m
        alertname: TrawlCapturesFail
        exp_alerts:
          - exp_labels: {severity: warning, reason: UploadFailed}
            exp_annotations: {summary: 'captures fail: UploadFailed'}
      - eval_time: 10m
        alertname: TrawlArtifactMismatch
        exp_alerts:
          - exp_labels: {severity: critical, reason: ArtifactMismatch}
            exp_annotations: {summary: a stored capture differs from what was captured}
      - {eval_time: 60m, alertname: TrawlCapturesFail, exp_alerts: []}
  - name: a capture without the packets of its event fires with the cause, and no other verdict does
    interval: 1m
    input_series:
      - {series: 'trawl_capture_verdicts_total{result="missing",reason="FlowNotOnTap"}', values: '0x5 1x60'}
      - {series: 'trawl_capture_verdicts_total{result="missing",reason="PacketsLost"}', values: '0x65'}
      - {series: 'trawl_capture_verdicts_total{result="found",reason="TriggerPacketFound"}', values: '0+1x65'}
      - {series: 'trawl_capture_verdicts_total{result="unknown",reason="NotChecked"}', values: '0x5 1x60'}
    alert_rule_test:
      - {eval_time: 4m, alertname: TrawlEventNotCaptured, exp_alerts: []}
      - eval_time: 10m
        alertname: TrawlEventNotCaptured
        exp_alerts:
          - exp_labels: {severity: warning, reason: FlowNotOnTap}
            exp_annotations: {summary: 'a capture lacks the packets of its event: FlowNotOnTap'}
      - {eval_time: 60m, alertname: TrawlEventNotCaptured, exp_alerts: []}
  - name: an unavailable ledger fires within two minutes
    interval: 1m
    input_series:
      - {series: 'trawl_audit_commits_total{result="unavailable"}', values: '0 0 0 1 2 3 4 5 6'}
      - {series: 'trawl_audit_commits_total{result="kept"}', values: '0+1x10'}
    alert_rule_test:
      - {eval_time: 2m, alertname: TrawlLedgerUnavailable, exp_alerts: []}
      - eval_time: 5m
        alertname: TrawlLedgerUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, result: unavailable}
            exp_annotations: {summary: 'the audit ledger is unavailable: actions that must be recorded are refused'}
  - name: losses of an analyzer add up over the stages, and a spool that drains is quiet
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_packets_total{pod="a"}', values: '0+1000x30'}
      - {series: 'trawl_sensor_analyzer_lost_packets_total{pod="a",analyzer="Zeek",stage="feed"}', values: '0+4x30'}
      - {series: 'trawl_sensor_analyzer_lost_packets_total{pod="a",analyzer="Zeek",stage="socket"}', values: '0+4x30'}
      - {series: 'trawl_sensor_analyzer_lost_packets_total{pod="a",analyzer="Suricata",stage="socket"}', values: '0+4x30'}
      - {series: 'trawl_sensor_analyzer_healthy{pod="a",analyzer="Zeek"}', values: '1 0 0 1x10 0x20'}
      - {series: 'trawl_sensor_spool_bytes{pod="a"}', values: '4096x30'}
      - {series: 'trawl_sensor_alerts_acknowledged_total{pod="a"}', values: '0+1x15 15x15'}
    alert_rule_test:
      - eval_time: 20m
        alertname: TrawlAnalyzerLosesPackets
        exp_alerts:
          - exp_labels: {severity: warning, pod: a, analyzer: Zeek}
            exp_annotations: {summary: Zeek misses 0.8% of the packets of its tap}
      - {eval_time: 2m, alertname: TrawlAnalyzerUnhealthy, exp_alerts: []}
      - eval_time: 25m
        alertname: TrawlAnalyzerUnhealthy
        exp_alerts:
          - exp_labels: {severity: critical, pod: a, analyzer: Zeek}
            exp_annotations: {summary: Zeek of a tap is unhealthy}
      - {eval_time: 15m, alertname: TrawlAlertsWaiting, exp_alerts: []}
      - eval_time: 28m
        alertname: TrawlAlertsWaiting
        exp_alerts:
          - exp_labels: {severity: warning, pod: a}
            exp_annotations: {summary: alerts of a tap do not reach the worker}
  - interval: 1m
    input_series:
      - {series: 'trawl_worker_leader{pod="a"}', values: '1x10 0x10'}
      - {series: 'trawl_trigger_gaps_total{cause="interrupted"}', values: '0+1x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: TrawlNoWorker, exp_alerts: []}
      - {eval_time: 10m, alertname: TrawlEventsMissed, exp_alerts: []}
      - eval_time: 16m
        alertname: TrawlNoWorker
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "no event worker leads, so no policy starts captures"}
  - interval: 1m
    input_series:
      - {series: 'trawl_mirror_leader{pod="a"}', values: '1x10 stale'}
      - {series: 'trawl_mirror_portmirrors{pod="a",phase="Active"}', values: '1x10 stale'}
    alert_rule_test:
      - {eval_time: 10m, alertname: TrawlNoMirrorLeader, exp_alerts: []}
      - {eval_time: 10m, alertname: TrawlMirrorNotActive, exp_alerts: []}
      - eval_time: 18m
        alertname: TrawlNoMirrorLeader
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "no trawl-mirror leads, so no switch is verified or reverted"}
  - name: a mirror that is not Active and a repair fire
    interval: 1m
    input_series:
      - {series: 'trawl_mirror_portmirrors{phase="Error"}', values: '1x12'}
      - {series: 'trawl_mirror_drift_repairs_total', values: '0x5 1x7'}
    alert_rule_test:
      - {eval_time: 5m, alertname: TrawlMirrorDrifted, exp_alerts: []}
      - eval_time: 11m
        alertname: TrawlMirrorNotActive
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "a switch may not mirror what is declared"}
      - eval_time: 11m
        alertname: TrawlMirrorDrifted
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "the mirror of a switch was changed outside Trawl"}
  - name: one failed interface of a tap fires
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_failed_interfaces', values: '0x5 1x5'}
    alert_rule_test:
      - {eval_time: 7m, alertname: TrawlInterfaceFailed, exp_alerts: []}
      - eval_time: 9m
        alertname: TrawlInterfaceFailed
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: "one of a tap's interfaces is down or silent, so a part of its traffic is missing"}
  - name: a history on disk that fails or loses packets fires
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_disk_history_healthy', values: '1x5 0x15'}
      - {series: 'trawl_sensor_disk_history_drops_total', values: '0x10 7x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: TrawlDiskHistoryUnhealthy, exp_alerts: []}
      - {eval_time: 9m, alertname: TrawlDiskHistoryDrops, exp_alerts: []}
      - eval_time: 12m
        alertname: TrawlDiskHistoryUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "the history of a tap is not written to disk, or lacks room"}
      - eval_time: 12m
        alertname: TrawlDiskHistoryDrops
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "the history on disk has lost 7 packets in 15 minutes"}
  - name: a failing archive and undelivered drops fire
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_archive_healthy{pod="tap"}', values: '1x5 0x15'}
      - {series: 'trawl_worker_unarchived_drops_total{pod="worker"}', values: '0x5 1x15'}
    alert_rule_test:
      - {eval_time: 9m, alertname: TrawlArchiveFailing, exp_alerts: []}
      - eval_time: 12m
        alertname: TrawlArchiveFailing
        exp_alerts:
          - exp_labels: {severity: warning, pod: tap}
            exp_annotations: {summary: "the flows of alerts on a tap are not archived, or some were missed"}
          - exp_labels: {severity: warning, pod: worker}
            exp_annotations: {summary: "the flows of alerts on a tap are not archived, or some were missed"}
  - name: lost observations fire for sensors and for the worker
    interval: 1m
    input_series:
      - {series: 'trawl_sensor_search_lost_total{pod="tap"}', values: '0x10 7x10'}
      - {series: 'trawl_worker_search_lost_total{pod="worker"}', values: '0x10 3x10'}
      - {series: 'trawl_sensor_search_lost_total{pod="long-ago"}', values: '5x20'}
    alert_rule_test:
      - {eval_time: 9m, alertname: TrawlObservationsLost, exp_alerts: []}
      - eval_time: 12m
        alertname: TrawlObservationsLost
        exp_alerts:
          - exp_labels: {severity: warning, pod: tap}
            exp_annotations: {summary: "tap has lost 7 observations in 15 minutes, which no search will find"}
          - exp_labels: {severity: warning, pod: worker}
            exp_annotations: {summary: "worker has lost 3 observations in 15 minutes, which no search will find"}
  - name: delivery that fails or is behind fires once, and busy or idle delivery does not
    interval: 1m
    input_series:
      - {series: 'trawl_worker_search_failing{pod="failing"}', values: '1x20'}
      - {series: 'trawl_worker_search_waiting{pod="failing"}', values: '9x20'}
      - {series: 'trawl_worker_search_stored_total{pod="failing"}', values: '0x20'}
      - {series: 'trawl_sensor_search_failing{pod="slow"}', values: '0x20'}
      - {series: 'trawl_sensor_search_waiting{pod="slow"}', values: '900x20'}
      - {series: 'trawl_sensor_search_stored_total{pod="slow"}', values: '0+100x20'}
      - {series: 'trawl_sensor_search_failing{pod="busy"}', values: '0x12 1 1 0x6'}
      - {series: 'trawl_sensor_search_waiting{pod="busy"}', values: '900x20'}
      - {series: 'trawl_sensor_search_stored_total{pod="busy"}', values: '0+9000x20'}
      - {series: 'trawl_sensor_search_waiting{pod="idle"}', values: '0x20'}
      - {series: 'trawl_sensor_search_stored_total{pod="idle"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 14m
        alertname: TrawlSearchDeliveryFails
        exp_alerts:
          - exp_labels: {severity: warning, pod: failing}
            exp_annotations: {summary: failing cannot deliver observations to the search engine}
      - eval_time: 14m
        alertname: TrawlSearchDeliveryBehind
        exp_alerts:
          - exp_labels: {severity: warning, pod: slow}
            exp_annotations: {summary: "900 observations wait in slow, so searches lack the last minutes"}
  - name: a reached limit warns, and a cooldown does not
    interval: 1m
    input_series:
      - {series: 'trawl_trigger_decisions_total{outcome="RateLimited"}', values: '0x5 1x30'}
      - {series: 'trawl_trigger_decisions_total{outcome="Cooldown"}', values: '0+5x36'}
    alert_rule_test:
      - eval_time: 10m
        alertname: TrawlEventsRateLimited
        exp_alerts:
          - exp_labels: {severity: warning, outcome: RateLimited}
            exp_annotations: {summary: "events are not captured, because a policy, a rule or a source has reached its limit"}
      - eval_time: 30m
        alertname: TrawlEventsRateLimited
  - name: a receiver that keeps failing warns, and a retry does not
    interval: 1m
    input_series:
      - {series: 'trawl_notifications_failing{pod="leader"}', values: '0 1 1 0 1x10'}
      - {series: 'trawl_notifications_failing{pod="other"}', values: '0x14'}
    alert_rule_test:
      - eval_time: 7m
        alertname: TrawlNotificationsFail
      - eval_time: 12m
        alertname: TrawlNotificationsFail
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations: {summary: "a receiver misses notifications of captures and blind sensors"}
