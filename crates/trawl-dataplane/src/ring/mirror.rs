//! The rings of a mirror interface: AF_XDP, or AF_PACKET where it receives more.
//!
//! Without zero-copy the kernel copies each frame for either, and driver and frame sizes decide which costs it less. On a
//! veth AF_XDP receives small frames faster, and frames of 1500 bytes at half the rate of AF_PACKET. So both receive the
//! live traffic for a moment, and the better one stays.

use std::io;
use std::time::{Duration, Instant};

use trawl_control::CaptureMode;

use super::history::{History, QueueHistory};
use super::{Backend, OpenError, OpenRings, Ring, RingOptions, tpacket, xdp};
use crate::interface::MirrorInterface;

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
    /// Whether the other backend could read it too.
    pub has_alternative: bool,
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

/// Opens every receive queue of a mirror interface in the mode that receives most of its traffic. `lost` is the mode in
/// which captured lost packets before.
///
/// # Errors
/// See [`OpenError`].
pub fn open(
    interface: &MirrorInterface,
    options: &RingOptions,
    lost: Option<CaptureMode>,
) -> Result<OpenMirror, OpenError> {
    let only = |rings| {
        Ok(OpenMirror {
            rings,
            has_alternative: false,
        })
    };
    if options.backend == Some(Backend::AfPacket) {
        let mut rings = tpacket::open_mirror(interface, options)?;
        rings.refusals.push("af-xdp: turned off by --backend".into());
        return only(rings);
    }
    let mut rings = xdp::open(interface, options)?;
    // AF_PACKET cannot be busy-polled.
    if rings.mode == CaptureMode::ZeroCopy || options.backend.is_some() || options.busy_poll_us.is_some() {
        return only(rings);
    }
    match tpacket::drop_received(interface) {
        // Held to the end, because the network stack would get the frames that arrive between two openings.
        Ok(_dropped) => compare(interface, options, rings, lost),
        Err(e) => {
            rings.refusals.push(format!("af-packet: {e}"));
            only(rings)
        }
    }
}

/// Lets the open AF_XDP rings and then AF_PACKET receive, and opens the better one.
fn compare(
    interface: &MirrorInterface,
    options: &RingOptions,
    mut first: OpenRings,
    lost: Option<CaptureMode>,
) -> Result<OpenMirror, OpenError> {
    let at = |e| OpenError::at(interface.0.as_str(), "compare AF_XDP with AF_PACKET", e);
    let chosen = |rings, has_alternative| {
        Ok(OpenMirror {
            rings,
            has_alternative,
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
            let rings = OpenRings {
                refusals,
                ..open_packet()?
            };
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
