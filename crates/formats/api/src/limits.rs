//! Limits of the API, used by the schema and by the validation of stored objects.

use std::time::Duration;

const HOUR: Duration = Duration::from_secs(3600);

/// A range of durations, with the words in which the schema and the messages say it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationRange {
    /// Shortest, as it is written.
    pub min_text: &'static str,
    /// Longest, as it is written in a message.
    pub max_text: &'static str,
    /// Examples within the range, for messages.
    pub examples: &'static str,
    /// Shortest.
    pub min: Duration,
    /// Longest.
    pub max: Duration,
}

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Duration of a capture.
pub const CAPTURE_DURATION: DurationRange = DurationRange {
    min: SECOND,
    min_text: "1s",
    max: HOUR,
    max_text: "1h",
    examples: "30s, 5m or 1h",
};
/// Time between two captures of one flow.
pub const COOLDOWN: DurationRange = CAPTURE_DURATION;
/// How long a link may be silent.
pub const MAX_SILENCE: DurationRange = DurationRange {
    min: Duration::from_secs(10),
    min_text: "10s",
    max: Duration::from_hours(8760),
    max_text: "8760h",
    examples: "5m or 72h",
};
/// Problems in the report of one node.
pub const MAX_PROBLEMS: usize = 16;
/// Window of a threshold.
pub const WINDOW: DurationRange = DurationRange {
    min: SECOND,
    min_text: "1s",
    max: MINUTE.saturating_mul(15),
    max_text: "15m",
    examples: "30s, 1m or 15m",
};
/// How far the capture of an event reaches back.
pub const PRE_TRIGGER: DurationRange = DurationRange {
    min: Duration::ZERO,
    min_text: "0s",
    max: MINUTE.saturating_mul(24 * 60),
    max_text: "24h",
    examples: "0s, 30s or 10m",
};
/// How far a CaptureJob reaches back: as far as the archive keeps flows.
pub const JOB_PRE_TRIGGER: DurationRange = DurationRange {
    max: RETENTION.max,
    max_text: RETENTION.max_text,
    ..PRE_TRIGGER
};
/// How far the capture of a policy reaches back unless the policy says otherwise.
pub const DEFAULT_PRE_TRIGGER: &str = "10s";
/// Time between two scheduled drills.
pub const DRILL_INTERVAL: DurationRange = DurationRange {
    min: MINUTE.saturating_mul(10),
    min_text: "10m",
    max: HOUR.saturating_mul(30 * 24),
    max_text: "30d",
    examples: "1h, 24h or 7d",
};
/// How long artifacts are kept.
pub const RETENTION: DurationRange = DurationRange {
    min: HOUR,
    min_text: "1h",
    max: HOUR.saturating_mul(30 * 24),
    max_text: "30d",
    examples: "12h or whole days, 7d or 30d",
};

/// Smallest `maxSize` in bytes.
pub const MIN_SIZE: u64 = 1 << 20;
/// Largest `maxSize` in bytes.
pub const MAX_SIZE: u64 = 1 << 30;
/// Bytes that a policy may archive of a flow for one event.
pub const FLOW_SIZE: std::ops::RangeInclusive<u64> = 64 << 10..=16 << 20;
/// The same where the policy says nothing.
pub const DEFAULT_FLOW_SIZE: u32 = 4 << 20;
/// Smallest `snaplen` other than 0.
pub const MIN_SNAPLEN: i32 = 64;
/// Largest `snaplen`.
pub const MAX_SNAPLEN: i32 = 262_144;
/// Longest filter and filter template, in bytes.
pub const MAX_FILTER: usize = 1024;
/// Longest interface name, in bytes (IFNAMSIZ less its terminator).
pub const MAX_INTERFACE: usize = 15;
/// Most interfaces of a tap beside its first.
pub const MAX_ADDITIONAL_INTERFACES: usize = 7;
/// Longest name of an object, and of a node.
pub const MAX_NAME: usize = 253;
/// Longest UID of an object.
pub const MAX_UID: usize = 128;
/// Longest name of a switch port.
pub const MAX_PORT: usize = 64;
/// Most ports of a switch.
pub const MAX_SWITCH_PORTS: usize = 256;
/// Longest identity or serial number of a device, in bytes.
pub const MAX_DEVICE_TEXT: usize = 256;
/// Longest description of what a device mirrored before, in bytes.
pub const MAX_PREVIOUS_MIRROR: usize = 16_384;
/// Most source ports of a mirror.
pub const MAX_SOURCES: usize = 48;
/// Most signature ids of a trigger.
pub const MAX_RULE_IDS: usize = 256;
/// Most VLAN tags of an alert.
pub const MAX_VLANS: usize = 8;
/// Most characters of the text of an alert's rule.
pub const MAX_RULE_LENGTH: usize = 4096;
/// Most entries of the other lists of a trigger.
pub const MAX_LIST: usize = 64;
/// Longest category and drop reason, in bytes.
pub const MAX_WORD: usize = 128;
/// Longest duration as text.
pub const MAX_DURATION_TEXT: usize = 32;
/// Longest reference to site-specific content.
pub const MAX_REFERENCE: usize = 512;
/// Most labels, and most expressions, of a node selector; most entries of a list of resources.
pub const MAX_SELECTOR: usize = 16;
/// Most values of one expression of a node selector.
pub const MAX_VALUES: usize = 64;

/// Most home or external networks of a tap.
pub const MAX_NETWORKS: usize = 256;
/// Most disabled rules of a tap.
pub const MAX_DISABLED_RULES: usize = 4096;
/// Most thresholds of a tap.
pub const MAX_THRESHOLDS: usize = 128;
/// Longest threshold.
pub const MAX_THRESHOLD: usize = 512;
/// Most mutes of a tap.
pub const MAX_MUTES: usize = 256;
/// Longest reason of a mute, in characters.
pub const MAX_MUTE_REASON: usize = 200;
/// Most IDs without a rule that an analyzer reports.
pub const MAX_UNKNOWN_RULES: usize = 16;
/// Most further logs of an analyzer.
pub const MAX_EXTRA_LOGS: usize = 128;
/// The values of `event_type` that `extraLogs` of Suricata may name. Another name would keep Suricata from starting.
pub const EVE_TYPES: &str = "alert anomaly arp bittorrent_dht dcerpc dhcp dnp3 dns enip fileinfo flow ftp ftp_data http ike krb5 \
                             ldap mdns modbus mqtt netflow nfs pgsql pop3 quic rdp rfb sip smb smtp snmp ssh tftp tls websocket";
/// Smallest cut-off of an analyzer, in bytes. The largest is [`MAX_SIZE`].
pub const MIN_CUT_OFF: u64 = 1 << 10;

/// The kinds of problems that a tap can accept. Each can be normal for a site.
pub const ACCEPTABLE_PROBLEMS: &str = "BroadcastsOnly MostlyBroadcasts OneDirection FramesCut FramesDoubled PacketLoss AnalyzerWarning PartlyUndecodable HistoryThinned";
/// Whether `kind` is one of [`ACCEPTABLE_PROBLEMS`].
pub fn is_acceptable_problem(kind: &str) -> bool {
    ACCEPTABLE_PROBLEMS.split(' ').any(|name| name == kind)
}
/// Most entries of `acceptedProblems`.
pub const MAX_ACCEPTED_PROBLEMS: usize = 32;
