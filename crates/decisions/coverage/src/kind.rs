//! The kinds of problems, with their effects and remedies.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The mildest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Severity {
    /// The site has accepted it, so it is only listed. No kind has this severity by itself.
    Accepted,
    /// It needs attention, and changes no phase.
    Warning,
    /// A part of the sensor does not work.
    Degraded,
    /// No alert can be raised, or it is unknown whether one can.
    Blind,
}

trawl_text::wire_names!(Severity: Accepted Warning Degraded Blind);

/// The part that has a problem, in the order in which packets pass them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Area {
    Link,
    Sensor,
    Analyzer,
    History,
    Archive,
    Search,
    Disk,
    Policy,
}

macro_rules! kinds {
    ($($kind:ident: $area:ident, $severity:ident, $effect:literal, $remedy:literal;)*) => {
        /// The names are in statuses, JSON output and the search engine.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind { $($kind),* }

        trawl_text::wire_names!(Kind: $($kind)*);

        impl Kind {
            pub fn area(self) -> Area {
                match self { $(Self::$kind => Area::$area),* }
            }

            /// [`crate::Problem::severity`] may be milder.
            pub fn severity(self) -> Severity {
                match self { $(Self::$kind => Severity::$severity),* }
            }

            /// What the user loses.
            pub fn effect(self) -> &'static str {
                match self { $(Self::$kind => $effect),* }
            }

            pub fn remedy(self) -> &'static str {
                match self { $(Self::$kind => $remedy),* }
            }
        }
    };
}

kinds! {
    NoInterface: Link, Blind, "no traffic is seen", "check the interface and trawl-captured on the sensor";
    LinkDown: Link, Blind, "no traffic is seen", "check the cable and the switch port";
    Silent: Link, Blind, "no traffic is seen", "check the mirror session, or raise maxSilence (--max-silence) for a quiet link";
    BroadcastsOnly: Link, Blind, "no traffic between hosts is seen", "restore the mirror session, or for a quiet link raise maxSilence (--max-silence) or accept the problem";
    Undecodable: Link, Blind, "no rule can fire", "mirror the traffic where it lacks that header, such as outside MACsec";
    InterfaceDown: Link, Degraded, "a part of the traffic is missing", "check the cable of that interface";
    PartlyUndecodable: Link, Degraded, "no rule can fire on that traffic", "mirror the traffic where it lacks that header, or accept the problem if those frames carry no IP";
    MostlyBroadcasts: Link, Warning, "traffic between hosts may not be mirrored", "check the mirror session, or accept the problem if the link is like that";
    OneDirection: Link, Warning, "most rules cannot fire on those connections", "mirror both directions";
    FramesCut: Link, Warning, "rules and captures lack payload", "turn off truncation in the mirror, and check the MTU of its path";
    FramesDoubled: Link, Warning, "counts are too high, and the history is shorter", "mirror each packet at one port only";
    PacketLoss: Link, Warning, "alerts may be missed, and captures have gaps", "give trawl-captured more CPU, or mirror less traffic";
    TapFailed: Sensor, Blind, "no traffic is seen", "correct the tap or its nodes";
    NoReport: Sensor, Blind, "it is unknown whether traffic is seen", "check that the sensor runs, and read its log";
    TapNotReady: Sensor, Degraded, "some nodes may see no traffic", "if this lasts, check the operator and the pods of the tap";
    Unknown: Sensor, Degraded, "this version does not know the problem", "upgrade this program";
    AnalyzerDown: Analyzer, Blind, "it analyzes nothing", "check that it runs and gets packets, and read its log";
    NoRules: Analyzer, Blind, "no alert is raised", "give Suricata rules";
    LogUnreadable: Analyzer, Blind, "alerts are not read", "make Suricata write the log that --eve names";
    AnalyzerStarting: Analyzer, Degraded, "it is not known to analyze yet", "wait for its first statistics";
    AnalyzerDegraded: Analyzer, Degraded, "some of its records are missing or wrong", "follow the advice in the message, or check its load and its log";
    ContentIncomplete: Analyzer, Degraded, "some rules or scripts do not run", "correct the rules or scripts, or their download";
    AnalyzerWarning: Analyzer, Warning, "it runs, but needs attention", "follow the advice in the message, or check its settings and its log";
    HistoryFailing: History, Warning, "captures may not reach as far back", "check the disk of the history";
    HistoryThinned: History, Warning, "late alerts and contexts may lack those flows", "find the source of that traffic; if it is ordinary, raise archive.flowHistoryDailyWrites (--flow-history-daily-writes) or accept the problem";
    NeverRecordUnclear: History, Warning, "traffic that you want recorded may be left out", "correct neverRecord (--never-record); trawlctl tap describe or the log of trawl-standalone suggests a filter";
    ArchiveFailing: Archive, Warning, "alerts may have no packets", "unless the message names another cause, check the disk, and the log of trawl-captured for errors and restarts";
    ArchiveKeyMissing: Archive, Warning, "stored packets cannot be read, or new ones are not stored", "restore the archive key from its backup";
    FlowsLost: Archive, Warning, "some earlier alerts have no packets", "check the disk, because a file is damaged or was deleted";
    SearchDelayed: Search, Warning, "searches miss recent observations", "check the search engine and the log of trawl-worker, or on one machine the disk";
    ObservationsLost: Search, Warning, "no search finds those observations", "remove the cause that the message names; on a cluster, check the search engine or enlarge the sensor's spool";
    PodNamesMissing: Search, Warning, "records and captures name no pods, and searches by pod miss them", "check that trawl-worker runs, and may list and watch pods";
    DiskLow: Disk, Warning, "captures will soon be cut short or refused", "free disk space; a shorter retention applies only to new captures";
    DiskFull: Disk, Degraded, "captures are cut short or refused", "free disk space; a shorter retention applies only to new captures";
    PolicyFailing: Policy, Degraded, "matching events may get no capture", "remove the cause that the message names";
    DrillFailed: Policy, Degraded, "matching events may get no capture", "remove the cause, and repeat the drill";
    PolicySuspect: Policy, Warning, "the policy may not do what was meant", "correct the policy";
    LimitReached: Policy, Warning, "some matching events start no capture", "raise the limit, or silence the rule if it is noise";
    EventsMissed: Policy, Warning, "some events were not matched against the policy", "search the log of their source for that time";
    CapturesIncomplete: Policy, Warning, "recent captures lack the packets of their events", "read the verdicts of those captures";
    HistoryTooShort: Policy, Warning, "captures begin late", "enlarge the history, or shorten preTrigger";
}

impl Kind {
    /// [`Kind::Unknown`] for a name of a later version.
    pub fn from_wire(name: &str) -> Self {
        let mut all = Self::ALL.iter().copied();
        all.find(|kind| kind.as_str() == name).unwrap_or(Self::Unknown)
    }

    /// Whether traffic leaves no observations meanwhile. Searches warn of such periods.
    pub fn hides_traffic(self) -> bool {
        self.area() <= Area::Analyzer && !matches!(self, Self::FramesDoubled | Self::AnalyzerWarning)
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Kind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|name| Self::from_wire(&name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_warnings_and_traits_of_a_link_can_be_accepted() {
        for kind in trawl_api::limits::ACCEPTABLE_PROBLEMS
            .split(' ')
            .map(Kind::from_wire)
        {
            assert!(
                kind.severity() == Severity::Warning
                    || matches!(kind, Kind::BroadcastsOnly | Kind::PartlyUndecodable)
            );
        }
    }

    #[test]
    fn remedies_hold_for_damage_and_with_an_archive() {
        assert!(Kind::FlowsLost.remedy().contains("damaged"));
        assert!(!Kind::LimitReached.remedy().contains("archive"));
    }
}
