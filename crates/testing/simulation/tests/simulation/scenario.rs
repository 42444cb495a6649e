//! Everything that happens in one run: the truth that the oracle knows.

use std::ops::Range;

use crate::wire::{IP6_FRAGMENT, Tuple};

pub const MS: u64 = 1_000_000;
pub const SECOND: u64 = 1000 * MS;
/// When the sensor first starts.
pub const BOOT_NS: u64 = 1_699_999_000 * SECOND;
/// Suricata's defaults.
pub const TCP_TIMEOUT: u64 = 600 * SECOND;
pub const CLOSED_TIMEOUT: u64 = 60 * SECOND;
pub const DATAGRAM_TIMEOUT: u64 = 300 * SECOND;
/// How long a reservation waits for its capture.
pub const RESERVATION_NS: u64 = 20 * SECOND;
/// All noise is sent to this host.
pub const NOISE_HOST: [u8; 4] = [192, 0, 2, 1];

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Role {
    #[default]
    Ordinary,
    /// The switch did not mirror the frame, which has data that the next frame acknowledges.
    Unmirrored,
    /// A third party has sent the frame, and the hosts ignore it.
    Forged,
    /// A SYN that is sent again. Nothing in the later packets shows it.
    Unanswered,
    /// The frame completes the close of its connection.
    Closing,
    /// An analyzer finds no ports in the frame.
    Portless,
    /// The switch has mirrored the frame before this one a second time.
    Copy,
    /// A SYN-ACK whose SYN the switch did not mirror.
    AnswerWithoutSyn,
}

#[derive(Clone, Debug, Default)]
pub struct SentFrame {
    pub stamp_ns: u64,
    pub bytes: Vec<u8>,
    /// 0 for the client.
    pub side: usize,
    /// Modulo the number of queues.
    pub queue: usize,
    /// Counts the connections on its ports. `None` for other traffic in its tunnel.
    pub connection: Option<usize>,
    pub role: Role,
    pub is_fragment: bool,
    /// It is a fragment of a tunnel's packet, of which more follow.
    pub hides_inner_flow: bool,
}

/// The frames of one pair of ports, and of their tunnel.
#[derive(Clone, Debug)]
pub struct Conversation {
    pub tuple: Tuple,
    pub tunnel: Option<Tuple>,
    pub frames: Vec<SentFrame>,
    /// It has bulk, or fragments that overtake their first. The flow history does not keep those.
    pub needs_complete_history: bool,
    pub has_fragments: bool,
}

/// How an alert names its flow.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Naming {
    #[default]
    Exact,
    Outer,
    Portless,
    Forwarded,
    Addressless,
    /// By addresses that no frame has, as in a tunnel that only the analyzer decodes.
    Foreign,
}

#[derive(Clone, Debug, Default)]
pub struct Alert {
    pub conversation: usize,
    /// The frame that raised it, or the last one before its timeout.
    pub frame: usize,
    pub time_ns: u64,
    pub flow_start_ns: Option<u64>,
    pub is_late: bool,
    pub naming: Naming,
    pub logs_frame: bool,
    pub rule: u32,
    /// When the daemon gets it.
    pub arrival_ns: u64,
    /// Each alert is also exported at the end.
    pub early_export_ns: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Disturbance {
    /// One transfer overwrites the complete history.
    Bulk,
    /// Many short flows overwrite the flow history too.
    FlowFlood,
    /// The same over ten seconds, so that the disk keeps up.
    Churn,
    RingFull,
    /// The rings stay nearly full, so the sensor shunts.
    Overload,
    /// A feed runs that cuts every flow early, so the kernel may cut their bulk.
    CuttingFeed,
    /// A feed runs that wants every frame.
    UncutFeed,
    Restart,
    /// Also tears what was written in the last seconds.
    PowerCut,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CaptureKind {
    /// The past counts back from the request, and the duration counts from the start.
    Manual,
    /// The whole window has passed before the request.
    Period { from_ns: u64 },
    Event {
        alert: usize,
        others_pre_trigger_ns: u64,
    },
}

#[derive(Clone, Debug)]
pub struct Capture {
    pub kind: CaptureKind,
    /// When the sensor learns of the capture, and places its reservation if `is_reserved`.
    pub asked_ns: u64,
    pub is_reserved: bool,
    /// When the recorder brings the file.
    pub start_ns: u64,
    pub pre_trigger_ns: u64,
    pub duration_ns: u64,
    /// The conversations whose hosts the filter names. `None` without a filter.
    pub conversations: Option<Vec<usize>>,
    /// Whether the filter matches the noise of disturbances.
    pub has_noise: bool,
    pub max_size: u64,
    pub snaplen: usize,
    pub drops_duplicates: bool,
}

#[derive(Clone, Debug)]
pub struct Scenario {
    pub queues: usize,
    pub max_flow_bytes: u32,
    /// Whether the flow history continues on disk.
    pub has_disk: bool,
    /// Whether alerts keep their context, and are also exported with it.
    pub has_context: bool,
    /// Whether all frames are also written to disk.
    pub has_history_on_disk: bool,
    pub captures: Vec<Capture>,
    pub conversations: Vec<Conversation>,
    pub alerts: Vec<Alert>,
    pub disturbances: Vec<(Disturbance, Range<u64>)>,
}

impl Scenario {
    pub fn has(&self, kinds: &[Disturbance], within: Range<u64>) -> bool {
        self.disturbances.iter().any(|(kind, period)| {
            kinds.contains(kind) && period.start < within.end && within.start < period.end
        })
    }

    pub fn trigger(&self, alert: &Alert) -> &SentFrame {
        &self.conversations[alert.conversation].frames[alert.frame]
    }

    /// The flow as the alert states it. Suricata names a fragment of IPv6 by its fragment header.
    pub fn logged(&self, alert: &Alert) -> Tuple {
        let mut tuple = self.named(alert);
        if alert.naming == Naming::Portless
            && tuple.addresses[0].is_ipv6()
            && self.conversations[alert.conversation].has_fragments
        {
            tuple.protocol = IP6_FRAGMENT;
        }
        tuple
    }

    /// The flow that the alert means.
    pub fn named(&self, alert: &Alert) -> Tuple {
        let Conversation {
            mut tuple, tunnel, ..
        } = self.conversations[alert.conversation];
        match alert.naming {
            Naming::Exact => {}
            Naming::Outer => tuple = tunnel.unwrap(),
            Naming::Portless => tuple.ports = None,
            Naming::Forwarded => tuple.addresses[0] = [203, 0, 113, 7].into(),
            Naming::Foreign => tuple.addresses = [[203, 0, 113, alert.conversation as u8].into(); 2],
            Naming::Addressless => {
                tuple = Tuple {
                    addresses: [[0; 4].into(); 2],
                    protocol: 0,
                    ports: None,
                }
            }
        }
        tuple.sent_by(self.trigger(alert).side)
    }

    /// The frames of the alert's flow.
    pub fn flow(&self, alert: &Alert) -> Vec<&SentFrame> {
        let (trigger, frames) = (
            self.trigger(alert),
            self.conversations[alert.conversation].frames.iter(),
        );
        Vec::from_iter(frames.filter(|frame| match alert.naming {
            Naming::Outer => true,
            Naming::Addressless | Naming::Foreign => frame.stamp_ns == trigger.stamp_ns,
            _ => frame.connection == trigger.connection,
        }))
    }
}
