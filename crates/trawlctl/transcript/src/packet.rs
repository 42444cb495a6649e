//! An IP packet of the file, and what its transport header says.

use trawl_artifact::trigger_packet::{MatchedBy, digest};
use trawl_filter::decode::{self, Packets, Payload, unknown_tunnel_port};
use trawl_filter::mirrored_frame;
use trawl_proof::Segment;
use trawl_view::flow::{Endpoint, FlowKey};

pub const ICMP: u8 = 1;
pub const IGMP: u8 = 2;
pub const TCP: u8 = 6;
pub const UDP: u8 = 17;
pub const ICMP6: u8 = 58;
pub const SCTP: u8 = 132;

/// An Ethernet frame. A reassembled datagram has that of its latest fragment.
#[derive(Clone, Copy)]
pub struct Frame<'a> {
    pub bytes: &'a [u8],
    /// From 1, as in Wireshark.
    pub number: u64,
    pub time_ns: Option<u64>,
    /// Present on the file's trigger packet.
    pub mark: Option<MatchedBy>,
    /// Whether fragments of its datagram are missing or contradict each other.
    pub has_bad_fragments: bool,
}

#[derive(Clone, Copy)]
pub struct Packet<'a> {
    pub frame: Frame<'a>,
    pub flow: FlowKey,
    pub sender: Endpoint,
    pub ip: decode::Packet<'a>,
}

impl<'a> Packet<'a> {
    #[inline]
    pub fn new(frame: Frame<'a>, ip: decode::Packet<'a>) -> Option<Self> {
        let (addresses, ports) = (ip.addresses()?, ip.ports().unwrap_or_default());
        let [sender, receiver] = [0, 1].map(|end| (addresses[end].to_canonical(), ports[end]));
        let flow = FlowKey::between(ip.protocol()?, sender, receiver);
        Some(Self {
            frame,
            flow,
            sender,
            ip,
        })
    }

    /// This packet or the one inside, whichever has a wanted flow.
    pub fn find(&self, is_wanted: impl Fn(&FlowKey) -> bool) -> Option<Self> {
        match is_wanted(&self.flow) {
            true => Some(*self),
            false => self
                .inside_unknown_tunnel()
                .filter(|inner| is_wanted(&inner.flow)),
        }
    }

    /// The inner packet, if this one looks like a tunnel on a port that is not configured.
    fn inside_unknown_tunnel(&self) -> Option<Self> {
        let port = (self.flow.protocol == UDP).then(|| unknown_tunnel_port(self.frame.bytes))??;
        Self::new(
            self.frame,
            Packets::of(self.frame.bytes)
                .with_tunnel_port(Some(port))
                .innermost_ip()?,
        )
    }

    /// Whether an alert with this digest has logged this packet. Suricata logs a tunnelled packet without its tunnel.
    pub fn has_digest(&self, wanted: &str) -> bool {
        let frame = mirrored_frame(self.frame.bytes).unwrap_or(self.frame.bytes);
        [frame, self.ip.network(), &self.ip.to_frame()]
            .into_iter()
            .chain(self.ip.ethernet())
            .any(|bytes| digest(bytes) == wanted)
    }

    /// The client of a flow that begins with this packet, for flows without a SYN.
    pub fn likely_client(&self) -> Endpoint {
        let (sender, receiver) = (self.sender, self.flow.peer(self.sender));
        let is_reply = sender.1 < receiver.1 && (self.flow.protocol == TCP || sender.1 < 1024);
        if is_reply { receiver } else { sender }
    }

    /// Direction 0 is that of the flow's lower endpoint.
    pub fn segment(&self) -> Option<Segment> {
        let mut segment = Segment::of(&self.ip, self.frame.time_ns.unwrap_or(0))?;
        segment.direction = usize::from(self.sender != self.flow.low);
        Some(segment)
    }

    /// What follows the header of TCP, UDP or ICMP; of other protocols, what follows IP. `None` if the header is unreadable.
    pub fn payload(&self) -> Option<Payload<'a>> {
        let Payload { bytes, length } = self.ip.payload()?;
        let header = match self.flow.protocol {
            TCP => {
                Some(4 * usize::from(bytes.first_chunk::<14>()?[12] >> 4)).filter(|header| *header >= 20)?
            }
            UDP | ICMP | ICMP6 => 8,
            _ => 0,
        };
        Some(Payload {
            bytes: bytes.get(header..).unwrap_or_default(),
            length: length.checked_sub(header)?,
        })
    }
}

pub fn has_ports(protocol: u8) -> bool {
    matches!(protocol, TCP | UDP | SCTP)
}
