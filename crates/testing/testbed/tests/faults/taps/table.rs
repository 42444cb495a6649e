//! The rows about taps: a fault, and what the status must say within two minutes.

use trawl_api::TapPhase::{self, Active, Degraded};
use trawl_testbed::tap::Program::{self, Sensor, Suricata, Zeek};

use TapFault::*;

#[derive(Clone, Copy, Debug)]
pub enum TapFault {
    Signal(Program, &'static str),
    /// Killed whenever it runs.
    CrashLoop(Program),
    /// To the supervisor of Suricata. KILL is what exceeding the memory limit does.
    ContainerSignal(&'static str),
    /// The container of Zeek has this image.
    Image(&'static str),
    LogVolumeFull(Program),
    StateVolumeFull,
    /// Frames are dropped before the socket of Zeek. It has a veth feed, as in the next.
    Deaf,
    FeedNameTaken,
    InterfaceRemoved,
    /// The sensor's clock, by this offset.
    ClockStepped(&'static str),
    RulesBroken,
    CapturedKilled,
    WorkerStopped,
    KubeletStopped,
    /// For so many seconds.
    ApiServerAway(u64),
}

pub struct TapRow {
    pub name: &'static str,
    pub fault: TapFault,
    /// The phase, and reason and words of a condition.
    pub status: (TapPhase, &'static str, &'static str),
    /// These keep their processes.
    pub unaffected: &'static [Program],
}

impl TapRow {
    /// Whether the fault reaches other taps.
    pub fn is_shared(&self) -> bool {
        matches!(
            self.fault,
            RulesBroken | CapturedKilled | WorkerStopped | KubeletStopped | ApiServerAway(_)
        )
    }

    /// Whether the row runs after all others. After a long outage of the API server, a Service may still point to a replaced pod.
    pub fn runs_last(&self) -> bool {
        matches!(self.fault, ApiServerAway(_))
    }

    /// Whether a capture that runs on the tap must complete without a gap.
    pub fn spares_captures(&self) -> bool {
        !matches!(self.fault, InterfaceRemoved | CapturedKilled)
    }
}

const fn row(
    name: &'static str,
    fault: TapFault,
    status: (TapPhase, &'static str, &'static str),
    unaffected: &'static [Program],
) -> TapRow {
    TapRow {
        name,
        fault,
        status,
        unaffected,
    }
}

const ALL: &[Program] = &[Sensor, Suricata, Zeek];

#[rustfmt::skip]
pub const TAP_ROWS: &[TapRow] = &[
    row("tap: Suricata crash-looping", CrashLoop(Suricata), (Degraded, "AnalyzerFailed", "times in a row; the last time it was killed"), &[Sensor, Zeek]),
    row("tap: log volume of Suricata full", LogVolumeFull(Suricata), (Degraded, "AnalyzerDegraded", "Suricata: its log volume was full"), ALL),
    row("tap: log volume of Zeek full", LogVolumeFull(Zeek), (Degraded, "AnalyzerDegraded", "Zeek: its log volume was full"), &[Sensor, Suricata]),
    row("tap: disk of the spool full", StateVolumeFull, (Degraded, "AnalyzerDegraded", "No space left on device"), ALL),
    row("tap: clock stepped back", ClockStepped("-1h"), (Degraded, "AnalyzerDegraded", "60 min behind"), ALL),
    row("tap: clock stepped forward", ClockStepped("+1h"), (Degraded, "AnalyzerDegraded", "60 min ahead"), ALL),
    row("tap: supervisor of Suricata stopped", ContainerSignal("STOP"), (Degraded, "AnalyzerFailed", "does not answer"), &[Sensor, Zeek]),
    row("tap: Zeek deaf", Deaf, (Degraded, "AnalyzerFailed", "received none of the packets"), &[Sensor, Suricata]),
    row("tap: Zeek stops reading its ring", Signal(Zeek, "USR1"), (Active, "AnalyzersHealthy", "stopped reading the packets"), &[Sensor, Suricata]),
    row("tap: Suricata killed", Signal(Suricata, "KILL"), (Active, "AnalyzersHealthy", "killed by signal 9"), &[Sensor, Zeek]),
    row("tap: Suricata stopped", Signal(Suricata, "STOP"), (Active, "AnalyzersHealthy", "stopped by a signal"), &[Sensor, Zeek]),
    row("tap: Zeek killed", Signal(Zeek, "KILL"), (Active, "AnalyzersHealthy", "killed by signal 9"), &[Sensor, Suricata]),
    row("tap: container of Suricata killed", ContainerSignal("KILL"), (Active, "AnalyzersHealthy", "ended with its container"), &[Sensor, Zeek]),
    row("tap: image without the program", Image("localhost/trawl/pause:1"), (Degraded, "AnalyzerFailed", "cannot find the program zeek; correct analyzers.zeek.image"), &[]),
    row("tap: image cannot be pulled", Image("127.0.0.1:1/zeek:1"), (Degraded, "AnalyzerFailed", "ImagePull"), &[]),
    row("tap: name of a feed taken", FeedNameTaken, (Degraded, "AnalyzerFailed", "an interface zeek0 exists"), &[Sensor, Suricata]),
    row("tap: sensor killed", Signal(Sensor, "KILL"), (Active, "AnalyzersHealthy", ""), &[Suricata, Zeek]),
    row("tap: interface removed and re-created", InterfaceRemoved, (Degraded, "InterfaceMissing", ""), ALL),
    row("tap: upstream rules broken", RulesBroken, (Active, "ContentStale", "invalid rule in broken.rules, line 3"), ALL),
    row("tap: captured killed", CapturedKilled, (Degraded, "WorkloadUnavailable", "captured"), ALL),
    row("tap: worker stopped", WorkerStopped, (Active, "AnalyzersHealthy", "alerts wait in the spool"), ALL),
    row("tap: node not ready", KubeletStopped, (Degraded, "WorkloadUnavailable", "node is not Ready"), ALL),
    row("tap: API server away for 5 minutes", ApiServerAway(300), (Active, "AnalyzersHealthy", ""), ALL),
];
