//! Sends numbered frames by the fastest sender that supports them.

use std::io;

use crate::frame::{Shape, Template};
use crate::pace::{self, Plan, Sent};
use crate::sender::live::{self, LiveSender};
use crate::sender::packet::{self, PacketSender};

/// The frames to send.
#[derive(Clone, Copy, Debug)]
pub struct NumberedFrames<'a> {
    pub shape: Shape,
    /// Sizes that the frames take in turn.
    pub sizes: &'a [usize],
    /// Number of the first frame.
    pub first: u64,
}

/// Whether these frames can be sent as live frames: the kernel must allow them, and their size and rate are limited.
pub fn can_be_live(frames: &NumberedFrames<'_>, plan: &Plan) -> bool {
    live::check(frames.sizes, plan.rate).is_ok() && live::allowed()
}

/// Sends live frames where possible, otherwise through an AF_PACKET socket that bypasses the queueing discipline.
///
/// # Errors
/// The error of the system.
pub fn send(interface: &str, frames: &NumberedFrames<'_>, plan: &Plan) -> io::Result<Sent> {
    if can_be_live(frames, plan) {
        let live = LiveSender::open(interface, frames.shape, frames.sizes, frames.first, plan.rate)?;
        return live.send(plan.count, plan.duration);
    }
    let sender = PacketSender::open(interface, true)?;
    send_batches(frames, plan, |batch| sender.send_batch(batch))
}

/// Numbers the frames that are due and passes them to `send`, a batch at a time.
pub(crate) fn send_batches<E: From<io::Error>>(
    frames: &NumberedFrames<'_>,
    plan: &Plan,
    mut send: impl FnMut(&[&[u8]]) -> Result<(), E>,
) -> Result<Sent, E> {
    let templates = frames.sizes.iter().map(|size| Template::new(frames.shape, *size));
    let mut templates = templates
        .collect::<Result<Vec<_>, _>>()
        .map_err(io::Error::other)?;
    let mut number = frames.first;
    let mut batch = vec![vec![]; packet::BATCH];
    pace::send_paced(plan, packet::BATCH as u32, |count| {
        for frame in &mut batch[..count as usize] {
            let at = (number % templates.len() as u64) as usize;
            frame.clear();
            frame.extend_from_slice(templates[at].number(number));
            number = number.wrapping_add(1);
        }
        let batch: Vec<&[u8]> = batch[..count as usize].iter().map(Vec::as_slice).collect();
        send(&batch)
    })
}
