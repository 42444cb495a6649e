//! The rings of a mirror interface: AF_XDP, or AF_PACKET where AF_XDP cannot be had, would lose VLAN tags, or receives less.
//!
//! Without zero-copy the kernel copies each frame for either, and driver and frame sizes decide which costs it less. On a
//! veth AF_XDP receives small frames faster, and frames of 1500 bytes at half the rate of AF_PACKET. So both receive the
//! live traffic for a moment, and the better one stays. Not where the driver resets the link for an XDP program: each turn
//! would cost seconds of traffic.

use std::io;
use std::time::{Duration, Instant};

use trawl_control::CaptureMode;

use super::history::{History, QueueHistory};
use super::{Backend, Guard, OpenError, OpenRings, Ring, RingOptions, find_mirror_link, tpacket, xdp};
use crate::interface::MirrorInterface;
use crate::sys::carrier::{self, NEGOTIATION_TIMEOUT};
use crate::sys::ethtool::{Ethtool, VLAN_STRIPPING};
use crate::sys::netlink::rtnetlink::LinkFacts;

/// Packets per second below which either receives everything, so that a comparison says nothing.
pub const MIN_RATE: u64 = 10_000;
/// How long the traffic is counted for that.
const COUNTING: Duration = Duration::from_millis(30);
/// AF_PACKET shows its first frames after this time.
const WARM_UP: Duration = Duration::from_millis(20);
const TRIAL: Duration = Duration::from_millis(200);

/// An open mirror interface.
#[derive(Debug)]
pub struct OpenMirror {
    /// Its rings.
    pub rings: OpenRings,
    /// Whether the backends may be compared on it later.
    pub has_alternative: bool,
    /// The mode that opened first, before any comparison with AF_PACKET.
    pub best_mode: CaptureMode,
}

/// What is known of an interface from before its NIC was prepared.
#[derive(Clone, Copy, Debug, Default)]
pub struct Before {
    /// The mode in which captured lost packets.
    pub lost: Option<CaptureMode>,
    /// Whether the link had a carrier, which is then awaited before the traffic is measured.
    pub had_carrier: bool,
}

/// Packets per second that AF_XDP and AF_PACKET received of the live traffic.
#[derive(Clone, Copy, Debug)]
struct Trial {
    xdp: u64,
    af_packet: u64,
}

impl Trial {
    /// Whether AF_PACKET is the better choice. The traffic itself varies, so a difference below a tenth does not count:
    /// then it is AF_XDP, unless that has `lost` packets before.
    fn prefers_af_packet(self, lost: Option<CaptureMode>) -> bool {
        if self.af_packet * 10 > self.xdp * 11 {
            true
        } else if self.xdp * 10 > self.af_packet * 11 {
            false
        } else {
            lost.is_some_and(|mode| mode != CaptureMode::AfPacket)
        }
    }
}

/// Refuses what [`History::new`] and [`open`] would refuse, as far as that shows without changing the interface. Call it before
/// [`crate::nic::prepare`], which takes the link of some NICs down for a moment.
///
/// # Errors
/// See [`OpenError`].
pub fn check(interface: &MirrorInterface, options: &RingOptions) -> Result<(), OpenError> {
    match options.backend {
        Some(Backend::AfPacket) => tpacket::check_mirror(interface, options),
        Some(Backend::AfXdp) | None => xdp::check(interface, options),
    }
}

/// Opens every receive queue of a mirror interface in the mode that keeps its frames whole and receives most of them.
///
/// # Errors
/// See [`OpenError`].
pub fn open(
    interface: &MirrorInterface,
    options: &RingOptions,
    before: Before,
) -> Result<OpenMirror, OpenError> {
    let only = |rings: OpenRings| OpenMirror {
        best_mode: rings.mode,
        rings,
        has_alternative: false,
    };
    let index = find_mirror_link(interface)?.index;
    let fall_back = |refusals| open_af_packet(interface, options, refusals).map(only);
    match options.backend {
        Some(Backend::AfPacket) => return fall_back(vec!["af-xdp: turned off by --backend".into()]),
        Some(Backend::AfXdp) => return open_af_xdp(interface, options).map(only),
        None if strips_vlan_tags(interface) => return fall_back(vec![format!("af-xdp: {STRIPS_TAGS}")]),
        None => {}
    }
    let unattached = carrier::read(index).unwrap_or_default();
    let mut rings = match xdp::open(interface, options) {
        Ok(rings) => rings,
        // The XDP program of another process would take frames before AF_PACKET.
        Err(e) if carrier::read(index).is_none_or(|link| link.xdp_program.is_some()) => return Err(e),
        // A queue that is busy for a while must not cost zero-copy for good: that stays an error, and is retried.
        Err(OpenError::NoMode {
            refusals,
            is_remediable: false,
            ..
        }) => return fall_back(refusals),
        Err(e @ OpenError::NotPermitted { .. }) => {
            return fall_back(vec![format!(
                "af-xdp: {e}, and a seccomp profile that allows bpf"
            )]);
        }
        Err(e) => return Err(e),
    };
    // AF_PACKET cannot be busy-polled.
    if rings.mode == CaptureMode::ZeroCopy || options.busy_poll_us.is_some() {
        return Ok(only(rings));
    }
    if may_reset_link(rings.mode, &unattached, &carrier::read(index).unwrap_or_default()) {
        let mode = rings.mode.as_str();
        let refusal =
            format!("af-packet: not compared with {mode}, because a change between them can reset the link");
        rings.refusals.push(refusal);
        return Ok(only(rings));
    }
    if before.had_carrier {
        carrier::wait(index, Instant::now() + NEGOTIATION_TIMEOUT);
    }
    match tpacket::drop_received(interface) {
        Ok(dropping) => compare(interface, options, rings, dropping, before.lost),
        Err(e) => {
            rings.refusals.push(format!("af-packet: {e}"));
            Ok(only(rings))
        }
    }
}

const STRIPS_TAGS: &str =
    "the NIC keeps taking VLAN tags out of the frames, and only AF_PACKET puts them back";

/// Every mode of XDP, the generic one too, gets a frame without the tag that the NIC has taken out.
fn strips_vlan_tags(interface: &MirrorInterface) -> bool {
    let features = Ethtool::open().and_then(|tool| tool.features(&interface.0));
    features.is_ok_and(|all| {
        all.iter()
            .any(|f| f.on && VLAN_STRIPPING.contains(&f.name.as_str()))
    })
}

/// Whether attaching the XDP program has reset the link, or may have done so unseen.
fn may_reset_link(mode: CaptureMode, unattached: &LinkFacts, attached: &LinkFacts) -> bool {
    let is_hardware = unattached.kind.is_none();
    if unattached.has_carrier() {
        is_hardware && unattached.carrier_changes != attached.carrier_changes
    } else {
        is_hardware && mode != CaptureMode::Generic
    }
}

/// Opens AF_XDP because the user asks for it.
fn open_af_xdp(interface: &MirrorInterface, options: &RingOptions) -> Result<OpenRings, OpenError> {
    let mut opened = xdp::open(interface, options);
    let turned_off = "af-packet: turned off by --backend";
    match &mut opened {
        Ok(rings) if strips_vlan_tags(interface) => rings
            .refusals
            .push(format!("{turned_off}, although {STRIPS_TAGS}")),
        Err(OpenError::NoMode { refusals, .. }) => refusals.push(turned_off.into()),
        _ => {}
    }
    opened
}

/// Opens AF_PACKET. `refusals` says why it is not AF_XDP.
fn open_af_packet(
    interface: &MirrorInterface,
    options: &RingOptions,
    mut refusals: Vec<String>,
) -> Result<OpenRings, OpenError> {
    let opened = tpacket::drop_received(interface).and_then(|dropping| {
        let mut rings = tpacket::open_mirror(interface, options)?;
        rings.guard.extend(dropping);
        Ok(rings)
    });
    match opened {
        Ok(rings) => {
            let busy_poll = options
                .busy_poll_us
                .map(|_| "busy-poll: not used, because it needs AF_XDP".into());
            refusals.extend(busy_poll);
            Ok(OpenRings { refusals, ..rings })
        }
        Err(e) if options.backend.is_some() || matches!(e, OpenError::NoMemory { .. }) => Err(e),
        Err(e) => {
            refusals.push(format!("af-packet: {e}"));
            let interface = interface.0.to_string();
            Err(OpenError::NoMode {
                interface,
                refusals,
                is_remediable: false,
            })
        }
    }
}

/// Lets the open AF_XDP rings and then AF_PACKET receive, and opens the better one. `dropping` keeps the frames that arrive
/// between two openings from the network stack.
fn compare(
    interface: &MirrorInterface,
    options: &RingOptions,
    mut first: OpenRings,
    dropping: Guard,
    lost: Option<CaptureMode>,
) -> Result<OpenMirror, OpenError> {
    let at = |e| OpenError::at(interface.0.as_str(), "compare AF_XDP with AF_PACKET", e);
    let best_mode = first.mode;
    let chosen = |rings, has_alternative| {
        Ok(OpenMirror {
            rings,
            has_alternative,
            best_mode,
        })
    };
    let mode = first.mode.as_str();
    if offered_per_second(&mut first.queues).map_err(at)? < MIN_RATE {
        let refusal =
            format!("af-packet: not compared with {mode}, because less than {MIN_RATE} packets/s arrived");
        first.refusals.push(refusal);
        return chosen(first, true);
    }
    let xdp = received_per_second(&mut first.queues).map_err(at)?;
    let before = if lost == Some(first.mode) {
        "lost packets before; "
    } else {
        ""
    };
    let mut refusals = std::mem::take(&mut first.refusals);
    drop(first);
    let open_packet = || tpacket::open_mirror(interface, options);
    let tried = open_packet().and_then(|mut second| received_per_second(&mut second.queues).map_err(at));
    // Opened anew, so that counters and history begin together.
    let reason = match tried {
        Ok(af_packet) if (Trial { xdp, af_packet }).prefers_af_packet(lost) => {
            refusals.push(format!(
                "{mode}: {before}received {xdp} packets/s, af-packet {af_packet}"
            ));
            let mut rings = OpenRings {
                refusals,
                ..open_packet()?
            };
            rings.guard.extend(dropping);
            return chosen(rings, true);
        }
        Ok(af_packet) => format!("received {af_packet} packets/s, {mode} {xdp}"),
        Err(ref e) => e.to_string(),
    };
    let mut opened = xdp::open(interface, options)?;
    opened.refusals.push(format!("af-packet: {reason}"));
    chosen(opened, tried.is_ok())
}

/// Counts arriving frames without taking them out of the rings.
fn offered_per_second(queues: &mut [Box<dyn Ring>]) -> io::Result<u64> {
    let mut offered = || -> io::Result<u64> {
        let each = queues
            .iter_mut()
            .map(|queue| Ok(queue.losses()?.offered.unwrap_or(0)));
        each.sum()
    };
    let (began, before) = (Instant::now(), offered()?);
    std::thread::sleep(COUNTING);
    Ok(per_second(offered()? - before, began))
}

/// Receives from all queues for a moment.
fn received_per_second(queues: &mut [Box<dyn Ring>]) -> io::Result<u64> {
    let mut history = History::smallest()?.add_queue(0)?;
    receive_for(WARM_UP, queues, &mut history)?;
    let began = Instant::now();
    Ok(per_second(receive_for(TRIAL, queues, &mut history)?, began))
}

fn receive_for(time: Duration, queues: &mut [Box<dyn Ring>], history: &mut QueueHistory) -> io::Result<u64> {
    let (began, mut frames) = (Instant::now(), 0);
    while began.elapsed() < time {
        let before = frames;
        for queue in &mut *queues {
            frames += queue.receive(history)?.frames;
        }
        if frames == before {
            std::thread::sleep(Duration::from_micros(100));
        }
    }
    Ok(frames)
}

fn per_second(frames: u64, since: Instant) -> u64 {
    (frames as f64 / since.elapsed().as_secs_f64()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nic_whose_carrier_fell_or_was_absent_counts_as_resetting() {
        use CaptureMode::{Copy, Generic};
        let link = |kind: Option<&str>, has_carrier: bool, changes| LinkFacts {
            kind: kind.map(Into::into),
            flags: u32::from(has_carrier) << 16,
            carrier_changes: Some(changes),
            ..LinkFacts::default()
        };
        for (mode, kind, had_carrier, changes, resets) in [
            (Copy, None, true, 0, false),
            (Copy, None, true, 1, true),
            (Copy, None, true, 2, true),
            (Copy, None, false, 0, true),
            (Generic, None, false, 1, false),
            (Copy, Some("veth"), false, 1, false),
        ] {
            let found = may_reset_link(mode, &link(kind, had_carrier, 0), &link(kind, true, changes));
            assert_eq!(found, resets, "{mode:?} {kind:?} {had_carrier} {changes}");
        }
    }

    #[test]
    fn the_mode_that_receives_more_wins_and_losses_decide_a_tie() {
        let (copy, packet) = (Some(CaptureMode::Copy), Some(CaptureMode::AfPacket));
        for (xdp, af_packet, lost, wanted) in [
            (147_000, 257_000, None, true),
            (1_590_000, 742_000, None, false),
            (1_590_000, 742_000, copy, false),
            (147_000, 257_000, packet, true),
            (100_000, 109_000, None, false),
            (100_000, 100_000, copy, true),
            (100_000, 100_000, packet, false),
            (0, 20_000, None, true),
            (0, 0, None, false),
        ] {
            let trial = Trial { xdp, af_packet };
            assert_eq!(trial.prefers_af_packet(lost), wanted, "{trial:?} {lost:?}");
        }
    }
}
