# Alerts. docs/operate/runbook.md has an entry for each, under its name; docs/reference/metrics.md explains what they are made of.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: trawl
spec:
  groups:
    - name: trawl-sensors
      rules:
        - alert: TrawlDown
          expr: max by (pod) (up{app_kubernetes_io_name=~"trawl-.+"}) == 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.pod }} is unavailable"
        - alert: TrawlComponentDown
          expr: trawl_component_up == 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "the {{ $labels.component }} of {{ $labels.pod }} is unavailable"
        - alert: TrawlSensorDetached
          expr: trawl_sensor_attached == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "a tap's interface is not attached, so nothing can be captured on it"
        - alert: TrawlSensorSilent
          # The second part is for sensors that lack the first metric.
          expr: max without (kind) (trawl_sensor_problem{kind=~"Silent|BroadcastsOnly"}) == 1 or (time() - trawl_sensor_last_packet_timestamp_seconds > 600 unless ignoring (kind) trawl_sensor_problem)
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "no mirrored packet has arrived on a tap for longer than its maxSilence"
        - alert: TrawlMirrorFault
          expr: trawl_sensor_problem{kind=~"Undecodable|PartlyUndecodable|MostlyBroadcasts|OneDirection|FramesCut"} == 1
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "the mirror of a tap has the problem {{ $labels.kind }}"
        - alert: TrawlLinkDown
          expr: trawl_sensor_link_up == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "the link of a tap's interface is down"
        - alert: TrawlInterfaceFailed
          expr: trawl_sensor_failed_interfaces > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "one of a tap's interfaces is down or silent, so a part of its traffic is missing"
        - alert: TrawlPacketsLost
          expr: rate(trawl_sensor_drops_total[5m]) / (rate(trawl_sensor_packets_total[5m]) + rate(trawl_sensor_drops_total[5m])) > 0.001
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "a tap loses {{ $value | humanizePercentage }} of its packets"
        - alert: TrawlCaptureModeSlow
          expr: trawl_sensor_capture_mode{mode="generic"} == 1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "a mirror is received in the slowest mode"
        - alert: TrawlNicFault
          expr: trawl_sensor_nic_faults > 0
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} settings of a mirror's NIC harm its captures"
        - alert: TrawlHistoryShort
          expr: trawl_sensor_history_seconds < 5
          for: 15m
          labels: {severity: info}
          annotations:
            summary: "captures on a tap can begin only {{ $value | humanizeDuration }} back"
        - alert: TrawlDiskHistoryUnhealthy
          expr: trawl_sensor_disk_history_healthy == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "the history of a tap is not written to disk, or lacks room"
        - alert: TrawlDiskHistoryDrops
          expr: increase(trawl_sensor_disk_history_drops_total[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "the history on disk has lost {{ $value | humanize }} packets in 15 minutes"
        - alert: TrawlArchiveFailing
          expr: trawl_sensor_archive_healthy == 0 or increase(trawl_worker_unarchived_drops_total[15m]) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "the flows of alerts on a tap are not archived, or some were missed"
        - alert: TrawlQueueStalls
          expr: increase(trawl_sensor_queue_rebinds_total[15m]) > 2
          labels: {severity: warning}
          annotations:
            summary: "an interface changes or stalls repeatedly, and is attached again each time"
        - alert: TrawlHeartbeatsFail
          expr: increase(trawl_sensor_heartbeats_total{result="failed"}[5m]) > 3
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "a sensor cannot report to the API server"
    - name: trawl-captures
      rules:
        - alert: TrawlNoLeader
          # Without any operator there is no series.
          expr: (sum(trawl_leading) or vector(0)) == 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: "no operator leads: captures neither start nor end"
        - alert: TrawlTwoLeaders
          expr: sum(trawl_leading) > 1
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "two operator replicas hold leadership"
        - alert: TrawlReconcileFails
          expr: sum by (kind) (rate(trawl_reconcile_total{result="error"}[10m])) > 0.1
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "the operator keeps failing on objects of kind {{ $labels.kind }}"
        - alert: TrawlReconcileSlow
          expr: histogram_quantile(0.95, sum by (le, kind) (rate(trawl_reconcile_duration_seconds_bucket[15m]))) > 10
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "reconciling a {{ $labels.kind }} takes {{ $value | humanizeDuration }}"
        - alert: TrawlCapturesFail
          expr: sum by (reason) (increase(trawl_capture_failures_total{reason!="ArtifactMismatch"}[30m])) > 0
          labels: {severity: warning}
          annotations:
            summary: "captures fail: {{ $labels.reason }}"
        - alert: TrawlEventNotCaptured
          expr: sum by (reason) (increase(trawl_capture_verdicts_total{result="missing"}[30m])) > 0
          labels: {severity: warning}
          annotations:
            summary: "a capture lacks the packets of its event: {{ $labels.reason }}"
        - alert: TrawlArtifactMismatch
          expr: increase(trawl_capture_failures_total{reason="ArtifactMismatch"}[1h]) > 0
          labels: {severity: critical}
          annotations:
            summary: "a stored capture differs from what was captured"
        - alert: TrawlCapturesBreak
          expr: increase(trawl_capture_stops_total{bound="Error"}[30m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "a capture failed before it reached a bound"
        - alert: TrawlCaptureStartSlow
          expr: histogram_quantile(0.95, sum by (le) (rate(trawl_capture_start_seconds_bucket[30m]))) > 5
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "captures need {{ $value | humanizeDuration }} to start"
        - alert: TrawlDownloadableSlow
          expr: histogram_quantile(0.95, sum by (le) (rate(trawl_capture_downloadable_seconds_bucket[30m]))) > 30
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "captures need {{ $value | humanizeDuration }} from their end to their download"
    - name: trawl-evidence
      rules:
        - alert: TrawlLedgerUnavailable
          expr: increase(trawl_audit_commits_total{result="unavailable"}[5m]) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "the audit ledger is unavailable: actions that must be recorded are refused"
        - alert: TrawlLedgerConflict
          expr: increase(trawl_audit_commits_total{result="conflict"}[15m]) > 0
          labels: {severity: critical}
          annotations:
            summary: "an audit record conflicts with another record under the same key"
        - alert: TrawlTransitionsHeld
          expr: increase(trawl_capture_transitions_held_total[5m]) > 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "captures wait for the audit ledger"
        - alert: TrawlReplayBlocked
          expr: trawl_audit_replay_blocked == 1
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "a record of the ledger cannot be read, and those after it wait"
        - alert: TrawlReplayBehind
          expr: trawl_audit_replay_backlog > 1000
          for: 15m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} records wait to be copied to the log"
        - alert: TrawlRetentionOverdue
          expr: trawl_retention_overdue > 0
          labels: {severity: critical}
          annotations:
            summary: "{{ $value }} captures are still stored a day after their retention ended; deletion fails, or is postponed after a clock jump or downtime"
        - alert: TrawlNotificationsFail
          expr: max(trawl_notifications_failing) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "a receiver misses notifications of captures and blind sensors"
        - alert: TrawlCapturesUnclaimed
          expr: trawl_sweep_unclaimed > 0
          for: 2h
          labels: {severity: warning}
          annotations:
            summary: "{{ $value }} stored captures have no CaptureJob: lost objects, or a bucket with two owners"
        - alert: TrawlRetentionFails
          expr: increase(trawl_retention_failures_total[2h]) > 0
          labels: {severity: warning}
          annotations:
            summary: "the store refuses to delete a capture after its retention"
        - alert: TrawlGatewayUnavailable
          expr: sum(increase(trawl_gateway_attempts_total{code="Unavailable"}[10m])) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "downloads are refused because a service that the gateway needs is unavailable"
        - alert: TrawlNoGateway
          expr: absent(trawl_gateway_streams_active)
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "no gateway is running, so nothing can be downloaded"
        - alert: TrawlDownloadsDenied
          expr: sum(increase(trawl_gateway_attempts_total{code=~"Forbidden|Unauthenticated"}[10m])) > 20
          labels: {severity: warning}
          annotations:
            summary: "many downloads are denied; check for unauthorized access"
        - alert: TrawlDownloadsLimited
          expr: sum by (limit) (increase(trawl_gateway_limited_total[10m])) > 50
          labels: {severity: info}
          annotations:
            summary: "the {{ $labels.limit }} limit of the gateway refuses many downloads"
    - name: trawl-analyzers
      rules:
        - alert: TrawlAnalyzerUnhealthy
          expr: trawl_sensor_analyzer_healthy == 0
          for: 5m
          labels: {severity: critical}
          annotations:
            summary: "{{ $labels.analyzer }} of a tap is unhealthy"
        - alert: TrawlAnalyzerRestarts
          expr: increase(trawl_sensor_analyzer_restarts_total[1h]) > 2
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.analyzer }} of a tap keeps failing"
        - alert: TrawlAnalyzerLosesPackets
          expr: sum without (stage) (rate(trawl_sensor_analyzer_lost_packets_total[5m])) / ignoring (analyzer) group_left rate(trawl_sensor_packets_total[5m]) > 0.005
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.analyzer }} misses {{ $value | humanizePercentage }} of the packets of its tap"
        - alert: TrawlContentStale
          expr: trawl_sensor_analyzer_state{state="ContentStale"} == 1
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.analyzer }} of a tap runs with old or incomplete content"
        - alert: TrawlRecordsMalformed
          expr: increase(trawl_sensor_records_total{result="malformed"}[15m]) > 0
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: "records of {{ $labels.analyzer }} are rejected"
        - alert: TrawlAlertsWaiting
          expr: trawl_sensor_spool_bytes > 0 and increase(trawl_sensor_alerts_acknowledged_total[5m]) == 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "alerts of a tap do not reach the worker"
        - alert: TrawlAlertsLost
          expr: increase(trawl_sensor_alerts_lost_total[15m]) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "alerts of a tap will never reach the worker"
    - name: trawl-policies
      rules:
        - alert: TrawlNoWorker
          expr: absent(trawl_worker_leader == 1)
          for: 3m
          labels: {severity: critical}
          annotations:
            summary: "no event worker leads, so no policy starts captures"
        - alert: TrawlPolicyDegraded
          expr: trawl_policies{phase=~"Degraded|RateLimited"} > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "an armed policy is degraded or at its hourly limit"
        - alert: TrawlEventsRateLimited
          expr: increase(trawl_trigger_decisions_total{outcome="RateLimited"}[15m]) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "events are not captured, because a policy, a rule or a source has reached its limit"
        - alert: TrawlEventsMissed
          expr: increase(trawl_trigger_gaps_total{cause!="interrupted"}[15m]) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "policies may have missed events"
        - alert: TrawlDecisionsFailing
          expr: increase(trawl_trigger_decisions_total{outcome="Failed"}[15m]) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "events match a policy and are not captured"
        - alert: TrawlDrillFailed
          expr: increase(trawl_policy_drills_total{result="failed"}[1h]) > 0
          for: 1m
          labels: {severity: critical}
          annotations:
            summary: "the drill of a policy failed"
    - name: trawl-search
      rules:
        - alert: TrawlObservationsLost
          expr: increase(trawl_sensor_search_lost_total[15m]) > 0 or increase(trawl_worker_search_lost_total[15m]) > 0
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.pod }} has lost {{ $value | humanize }} observations in 15 minutes, which no search will find"
        - alert: TrawlSearchDeliveryFails
          expr: trawl_sensor_search_failing == 1 or trawl_worker_search_failing == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "{{ $labels.pod }} cannot deliver observations to the search engine"
        - alert: TrawlSearchDeliveryBehind
          # Something always waits on a busy tap. This is more than it has stored in five minutes.
          expr: >-
            (trawl_sensor_search_waiting > increase(trawl_sensor_search_stored_total[5m]) unless trawl_sensor_search_failing == 1)
            or (trawl_worker_search_waiting > increase(trawl_worker_search_stored_total[5m]) unless trawl_worker_search_failing == 1)
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "{{ $value | humanize }} observations wait in {{ $labels.pod }}, so searches lack the last minutes"
    - name: trawl-mirrors
      rules:
        - alert: TrawlNoMirrorLeader
          expr: max(max_over_time(trawl_mirror_portmirrors[1h])) > 0 unless max(trawl_mirror_leader) == 1
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: "no trawl-mirror leads, so no switch is verified or reverted"
        - alert: TrawlMirrorNotActive
          expr: sum(trawl_mirror_portmirrors{phase!="Active"}) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: "a switch may not mirror what is declared"
        - alert: TrawlMirrorDrifted
          expr: increase(trawl_mirror_drift_repairs_total[15m]) > 0
          for: 1m
          labels: {severity: warning}
          annotations:
            summary: "the mirror of a switch was changed outside Trawl"
