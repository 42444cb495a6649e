//! Rules that no schema can express, and the guarantees of each status.

use crate::Kind;

/// The section of one kind, in Markdown.
pub fn of(kind: Kind) -> &'static str {
    match kind {
        Kind::NetworkTap => NETWORK_TAP,
        Kind::CapturePolicy => CAPTURE_POLICY,
        Kind::CaptureJob => CAPTURE_JOB,
        Kind::PortMirror => PORT_MIRROR,
    }
}

const NETWORK_TAP: &str = "\
- Admission sets `mode: Passive`, and `promiscuous: true` for a mirror interface.
- The annotation `trawl.cloud/port-mirror` names the PortMirror that feeds the tap. Captures of the tap then report
  [what the switch lost](../detect/port-mirror.md#loss-at-the-switch).
- A tap with a mirror interface becomes active when exactly one node with the label `trawl.cloud/sensor=true` matches its
  selector. Where two such taps name the same interface of a node, the older one keeps it; the other one reports
  `InterfaceConflict`.
- The pods of a tap have no capabilities, except that an analyzer on the [veth feed](../detect/feeds.md#the-veth-feed) runs as root
  with `NET_RAW`.
- Each sensor applies its own entry of `status.targets` as field owner `trawl-sensor-<node>`; the operator writes the rest.
";

const CAPTURE_POLICY: &str = "\
An armed policy creates a CaptureJob for each event that it selects: [policies.md](../detect/policies.md).

- Placeholders in `filterTemplate` are replaced by typed values: addresses, ports, protocols and numbers. There are no
  functions, conditions, loops or environment variables. The result is compiled as a filter before a capture starts;
  [placeholders.md](placeholders.md) has the rules.
- The event worker writes the status. Only when its heartbeat is stale does the operator write `SourceConnected=False` with
  reason `WorkerStale`, `Ready=False` and the phase `Degraded`. Counters, `resolvedTapUID` and `observedGeneration` then stay
  as the worker wrote them.
- `SourceDisconnected` means that the worker tried to connect and the source was unavailable. `WorkerStale` means that the
  worker itself is missing.
";

const CAPTURE_JOB: &str = "\
- `requestType: Policy` is accepted only from the ServiceAccount of the event worker (`worker.serviceAccount` in the
  [configuration](configuration.md)).
- Admission sets the annotation `trawl.cloud/requester` to the authenticated user name. It is immutable.
- A job that is created with the annotation `trawl.cloud/capture-uid` is [restored](../operate/backup.md), and never captures.
- The annotation `trawl.cloud/legal-hold` [keeps its capture](../investigate/evidence.md#legal-holds) beyond the retention.
- Owner references are refused: the garbage collector would delete the capture together with its owner.
- `retention` can be changed only by members of a retention administrators' group, before `status.retentionDeadline`, and
  not in the phase `Expired`. The deadline becomes `completedAt` plus the new retention; the change is recorded in the
  [audit ledger](../operate/audit.md).
- The reporter applies `startedAt`, `captureEndedAt`, `resolvedInterface`, `runnerResult` and the conditions `FilterValid` and
  `CaptureStarted` as field owner `trawl-capture-reporter`. Its Role permits patching the status of its own job only. The
  runner has no API token.
- The operator writes the rest. It sets `Completed` only after it has read the stored file back and verified it;
  `runnerResult` alone is not enough.
";

const PORT_MIRROR: &str = "\
The optional component `port-mirror` configures the device: [port-mirror.md](../detect/port-mirror.md).

| provider | keys of the Secret `deviceRef` |
|---|---|
| `MikroTikRouterOS7` | `address`, `username`, `password`, and either `ca.crt` or `insecureSkipVerify: \"true\"` |
| `MikroTikRouterOS7SSH` | `address`, `username`, `sshHostKey` (one OpenSSH public key), and either `sshPrivateKey` (unencrypted) or `password` |

- SSH host keys are always verified. Commands are part of the driver; neither the resource nor the Secret can supply any.
- Its network policy allows HTTPS to devices. SSH needs an egress rule for the address of each device.
- The object declares the whole mirror of the switch: mirroring is turned off on ports that it does not list.
- A provider without a driver in the installation is refused by admission.
- `sources`, `target` and `direction` can be changed; the same device is then reconfigured.
- `Active` follows a successful read-back, never an accepted write: a mirror of several ports is several writes without a
  transaction.
- A device credential cannot be limited to mirroring, so this kind has [roles of its own](../install/roles.md#roles), which no
  overlay binds.
";
