//! Condition reasons.

use schemars::JsonSchema;

words! {
    /// Why a condition has its status. Each text says what the reason means, where to look, and what to do:
    /// `docs/reference/conditions.md` is generated from them.
    Reason:
    /// The object is valid. Do: nothing.
    Accepted
    /// The stored spec breaks a rule of this version. Look: the message names the fields.
    /// Do: correct the object; where a field is immutable, delete the object and create it again.
    InvalidSpec
    /// The object is outside the namespace of the installation and is ignored. The operator as installed from `deploy/`
    /// watches only its own namespace, and sets no status on such an object. Look: `namespace` in `trawl.yaml`. Do:
    /// create the object in that namespace.
    WrongNamespace
    /// The audit ledger is unavailable, so every action that needs an audit record is blocked. Running captures
    /// continue. Look: `/readyz` of the operator; docs/operate/audit.md. Do: restore the ledger; the blocked actions then
    /// continue.
    AuditUnavailable
    /// The API server, the store or `trawl-captured` is unavailable; the operator retries. Look: the message names
    /// which one; `/readyz` of the operator. Do: restore that service.
    DependencyUnavailable
    /// The node selector matches suitable nodes: exactly one for a mirror interface, at least one for a node interface.
    /// Do: nothing.
    TargetsResolved
    /// No node with the label `trawl.cloud/sensor=true` matches the selector. Look: `kubectl get nodes --show-labels`.
    /// Do: label the node, or correct the selector.
    NoEligibleTargets
    /// The selector of a mirror tap matches more than one node. Look: `kubectl get nodes -l SELECTOR`.
    /// Do: select one node, for example by `kubernetes.io/hostname`.
    AmbiguousTargets
    /// The store is a directory on another node, so taps and captures are refused on this one. Look: the message names
    /// both nodes. Do: select the node of the store, or use an S3 store (docs/install/stores.md).
    StoreOnOtherNode
    /// An older mirror tap uses this interface of the node. Look: `kubectl get networktaps -o wide`.
    /// Do: delete one of the two taps; the older one keeps the interface until then.
    InterfaceConflict
    /// The pods of the tap are ready. Do: nothing.
    WorkloadReady
    /// A pod of the tap cannot run. Look: the message quotes the kubelet; `kubectl describe pod`. Do: correct the
    /// image, taint or resources, or the setting that the admission policy `trawl-pods` refused.
    WorkloadUnavailable
    /// The pods of the tap are being rolled out, or have not reported yet. Look: `kubectl get pods`. Do: wait 90 s,
    /// then follow the steps for `WorkloadUnavailable`.
    WorkloadProgressing
    /// Every enabled analyzer runs and produces records. Do: nothing.
    AnalyzersHealthy
    /// An analyzer is starting, or loses packets or records. Captures do not depend on it. Look:
    /// `status.targets[].analyzers`. Do: fix the cause given in the analyzer's `reason`.
    AnalyzerDegraded
    /// An analyzer does not run. Captures do not depend on it. Look: `status.targets[].analyzers`. Do: fix the cause
    /// given in the analyzer's `reason`.
    AnalyzerFailed
    /// The state could not be observed, so it is unknown. Look: the log of the sensor; `trawl-captured status`. Do:
    /// make sure that `trawl-captured` runs on the node and that the sensor mounts its socket.
    ProbeUnavailable
    /// Packets arrive. Do: nothing.
    PacketsObserved
    /// No packet has arrived, a link is down, or a mirror sends only broadcasts. Look: the message; `trawl-captured watch`
    /// on the node. Do: check the cable, the SPAN session and its VLANs, or raise `maxSilence` for a quiet link.
    NoPacketsObserved
    /// The node has no interface of this name, or `trawl-captured` cannot open it. Look: the message; `ip link` on the
    /// node. Do: restore the NIC, which `trawl-captured` then attaches again, or create a tap with the right
    /// `interface`.
    InterfaceMissing
    /// Rules or scripts could not be fetched, or the analyzer refused them. If the condition is True, the analyzer runs
    /// with the last good content. If it is False, some content is missing. Look: the message; docs/detect/content.md. Do:
    /// correct the file or the source that it names.
    ContentStale
    /// The mirror interface receives packets in a slower mode than AF_XDP zero-copy. Look: the message says why each
    /// faster mode was refused; docs/operate/nic-check.md. Do: change the driver, queues or MTU that the message names.
    CaptureModeDegraded
    /// The NetworkTap exists. Do: nothing.
    TapResolved
    /// The NetworkTap does not exist. Look: `spec.tapRef`; `kubectl get networktaps`.
    /// Do: create the tap, or correct the name.
    TapNotFound
    /// The NetworkTap is neither Active nor Degraded. Look: the conditions of the tap. Do: follow the steps for the
    /// reason of the tap's condition.
    TapNotActive
    /// The event source is connected. Do: nothing.
    SourceConnected
    /// The event source of at least one node is disconnected or unhealthy, or the node gets no packets, so events may be
    /// missed. Events that do arrive still start captures. Look: the message; the log of the worker.
    /// Do: restore the source; events that were missed are reported as `SourceGap`.
    SourceDisconnected
    /// Events may have been missed for a time. Look: the message gives the period and the cause. Do: if the period
    /// matters, search the logs of the event source for it.
    SourceGap
    /// The event worker has not reported, so the state of the event source is unknown.
    /// Look: the pods of the worker; the Lease `trawl-worker-status`.
    /// Do: restore the worker; until then no policy starts captures.
    WorkerStale
    /// The hourly limit is not reached. Do: nothing.
    WithinRateLimit
    /// The hourly limit is reached, so no capture is started. Look: `status.decisions`.
    /// Do: wait, narrow the trigger, or raise `rateLimit.maxCapturesPerHour`.
    RateLimited
    /// A rule or a source has used up its share of the hourly limit. Other events still start captures. Look: the
    /// message. Do: silence the rule if it is noise, or raise `maxCapturesPerRule` or `maxCapturesPerSource`.
    ShareLimited
    /// Trawl never sets this reason. Look: `status.decisions` counts events within a cooldown. Do: nothing.
    CooldownActive
    /// The policy is not armed. Do: run `trawlctl policy arm` if it should start captures.
    Disarmed
    /// The history of the tap reaches as far back as `preTrigger`. Do: nothing.
    HistorySufficient
    /// A node does not report its history, or the history is still filling. Look: the message;
    /// `trawlctl tap describe`. Do: wait for as long as `preTrigger`, then check the sensor of that node.
    HistoryUnknown
    /// The recent captures contain the packets of their events. Do: nothing.
    CapturesComplete
    /// A recent capture failed, or lacks the packet or the flow of its event. Look: the message names the capture and
    /// the likely cause. Do: remove that cause; the condition recovers a day later, with the next complete capture.
    CapturesIncomplete
    /// No capture of the policy has been checked for the packets of its event. Do: run `trawlctl policy drill` to test
    /// the policy.
    NoCaptures
    /// The archive works on every node of the tap. Do: nothing.
    FlowsArchived
    /// The archive works, but a file with flows is damaged or was deleted. Look: the message;
    /// `status.targets[].archive.losses` of the tap. Do: check the disk.
    FlowsLost
    /// The flow of an event of the last 15 minutes was not archived. Look: the message names the node and the cause.
    /// Do: raise `--history`; for drops, make sure that a current sensor of the tap runs on that node.
    FlowsMissed
    /// A node cannot archive flows. The policy still starts its captures. Look: the message;
    /// `status.targets[].archive.problem` of the tap. Do: follow the steps for the alert `TrawlArchiveFailing`.
    ArchiveFailing
    /// A node lacks the key of its archive, or of some stored packets. The policy still starts its captures. Look: the
    /// message names the node. Do: restore the archive key from its backup.
    ArchiveKeyMissing
    /// The archive has the size 0 on a node, and the policy does not set `archiveFlows`. Alerts that get no capture lose
    /// their packets there. Look: the message names the node. Do: nothing, or give the archive a size.
    ArchiveOff
    /// A node does not report its archive. Look: the message; the versions of the operator and the sensor.
    /// Do: wait a minute, then restore or upgrade the sensor of that node.
    ArchiveUnknown
    /// The node can capture. Do: nothing.
    TargetReady
    /// The node cannot capture, or its sensor has not reported. Look: `status.targets[].heartbeatTime` of the tap;
    /// `kubectl describe node`. Do: restore the node, `trawl-captured` or the sensor.
    TargetUnavailable
    /// The filter compiles. Do: nothing.
    FilterValid
    /// The filter does not compile, or uses something that is not allowed. Look: `trawlctl filter explain`.
    /// Do: create another CaptureJob with a corrected filter.
    FilterInvalid
    /// No packet can match the filter. Look: `trawlctl filter explain`.
    /// Do: create another CaptureJob with a corrected filter.
    FilterRejectsAll
    /// The capture has started. Do: nothing.
    CaptureStarted
    /// The capture ended with an error. Packets that were written until then are kept. Look: `status.failure`; the log
    /// of the runner. Do: follow the steps for its [failure reason](#failure-reasons).
    CaptureFailed
    /// The stored artifact matches its manifest. Do: nothing.
    ArtifactVerified
    /// The store has no artifact of this capture. Look: `status.failure`. Do: follow the steps for its [failure
    /// reason](#failure-reasons).
    ArtifactMissing
    /// The stored file has failed its verification. It is kept until its retention ends, and only an administrator can
    /// download it. Look: the message; who else can write to the bucket. Do: treat it as a security incident.
    ChecksumMismatch
    /// The store refused a request or is unavailable; the operator retries.
    /// Look: `/readyz` of the operator; the log of the store.
    /// Do: check credential, bucket policy, quota and [network policies](../contributing/architecture.md#network-connections).
    StorageFailure
    /// The artifact can be downloaded. Do: nothing.
    Downloadable
    /// There is no verified artifact to download. Look: `status.phase` and `status.failure`. Do: follow the steps for
    /// the failure reason.
    NotDownloadable
    /// The artifact is within its retention, or was deleted after it. Do: nothing.
    RetentionEnforced
    /// The artifact could not be deleted after its retention; the operator retries every hour. It cannot be downloaded.
    /// Look: the message; object lock or legal hold of the bucket; rights of the operator's credential.
    /// Do: remove the lock or grant the right.
    RetentionFailed
    /// The retention is over. Do: nothing.
    Expired
    /// The state has not been observed yet. Look: whether an operator is the leader: `kubectl get lease
    /// trawl-operator`. Do: if the state persists, follow the steps for the alert `TrawlNoLeader`.
    Pending
    /// The target port sent as many frames as the source ports counted. Do: nothing.
    MirrorComplete
    /// The target port sent fewer frames than the source ports counted, so the capture may lack packets. Look: the
    /// message gives the percentage of lost frames. Do: mirror fewer ports or one direction, or use a faster target
    /// port.
    MirrorOversubscribed
    /// The counters of the switch do not show whether it lost frames. Look: the message says why; docs/detect/port-mirror.md.
    /// Do: do not assume that the capture is complete.
    NotMeasured
    /// The packet that caused the event is in the file, marked with a pcapng comment. Do: nothing.
    TriggerPacketFound
    /// The alert was raised at the timeout of its flow and has no packet of its own; the flow is in the file. Do: nothing.
    FlowFound
    /// It is not known whether the file has the packets of the event, or lost packets of its window. Look: the message says why.
    /// Do: look for the flow with `trawlctl capture view`.
    NotChecked
    /// The history did not reach back to the event or the window of a capture, or is shorter than the `preTrigger` of a
    /// policy. Look: the message; `trawlctl tap describe`. Do: raise `--history`, or keep the history on disk: docs/investigate/history.md.
    HistoryTooShort
    /// `maxSize` left no room for a part of the event's flow, or was reached before the pod of a manual capture had
    /// started. An archived flow is also cut at the policy's `maxFlowSize`.
    /// Look: the message. Do: raise that limit, narrow the filter, or shorten `preTrigger`.
    SizeLimitReached
    /// Packets were lost in the window of the capture. Look: the losses by stage in `trawlctl capture view`.
    /// Do: for losses in the history, raise `--history` or narrow the filter; for the others, see docs/operate/nic-check.md.
    PacketsLost
    /// The link, or one NIC of a network TAP, was down or silent for a part of the capture's window. Look: the periods in
    /// `trawlctl capture view`. Do: check the cable and the port; do not read these periods as an absence of traffic.
    LinkDown
    /// The filter of the capture does not match the flow of the event. Look: `spec.filter` and `spec.trigger.flow`.
    /// Do: correct the policy's `filterTemplate`.
    FilterExcludesFlow
    /// The flow of the event matches the `neverRecord` filter of the tap. Look: `neverRecord` in the manifest. Do: nothing.
    NeverRecorded
    /// The tap saw packets, but none of the event's flow. Look: `spec.trigger.flow`; which link the source of the event watches.
    /// Do: tap that link, on the same side of any NAT or proxy.
    FlowNotOnTap
    /// The packet that caused the event is not in the file, although nothing was lost. Look: whether the filter selects only a
    /// part of the flow; the clocks of the nodes. Do: widen the policy's `filterTemplate`, or synchronize the clocks.
    TriggerPacketMissing
    /// The file covers the time from the request on. Do: nothing.
    WindowCovered
    /// The pod of a manual capture started more than two minutes after the request, so the file begins later than requested.
    /// Look: image pulls and load of the sensor node. Do: remove the cause, then capture again.
    StartedLate
    /// The flow was still open where the file from the archive ends. Look: the message gives that time.
    /// Do: if the flow is still being archived, create another capture after its end.
    FlowNotEnded
    /// The device answers. Do: nothing.
    DeviceReachable
    /// The device is unreachable. Its mirror stays as it was. Look: address, port and firewall; `/ip/service` on it.
    /// Do: restore the connection.
    DeviceUnreachable
    /// The device does not support the requested mirror; nothing was written. Look: the message names the chip, version
    /// or ports. Do: correct the ports, upgrade RouterOS, or configure the mirror on the device by hand.
    DeviceUnsupported
    /// The certificate or host key of the device is not the pinned one, or the device that responds is not the one that
    /// was configured. Look: the message; whether the device was replaced. Do: if it was replaced, see
    /// docs/detect/port-mirror.md; otherwise treat it as a security incident.
    DeviceUntrusted
    /// The device refused the login or a command. Look: the message quotes the device.
    /// Do: check the rights of the account and the limits of the switch chip.
    DeviceRefused
    /// The configuration read back from the device matches the requested mirror. Do: nothing.
    MirrorConfigured
    /// The mirror configured on the device differs from the requested one. Look: `status.observedSources`,
    /// `status.observedTarget`. Do: find out what else configures the device.
    MirrorDrifted
    /// Another PortMirror uses this device. Look: `kubectl get portmirrors`. Do: delete one of the two.
    DeviceConflict
    /// The Secret or one of its keys is missing, malformed or not readable. Look: the message names the keys.
    /// Do: correct the Secret, or add its name to the Role `trawl-mirror-devices`.
    CredentialMissing
}
