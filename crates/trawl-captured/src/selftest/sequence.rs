//! The steps of the self-test, in their order.

use anyhow::{Context, ensure};
use trawl_dataplane::MirrorInterface;
use trawl_dataplane::nic::{self, test_port};

use super::frames::{ETHERNET_HEADER, Frames, MIN_FRAME};
use super::rate_search::{self, Trial};
use super::report;
use super::step::{BLOCK_OVERHEAD, Load, StepRunner};
use super::verdict::{Measurements, Step, StepKind};
use crate::output::message;
use crate::settings_directory;

const STANDARD_MTU: u32 = 1500;
/// Frames by which an overload exceeds the buffers, for those that a NIC holds in its own memory.
const EXCESS_FRAMES: u64 = 4096;

/// Runs all steps. Fails when the ports are not joined by a cable of their own; a later error ends the measurements.
pub(super) fn run(runner: &StepRunner<'_>, mtu: u32) -> anyhow::Result<Measurements> {
    let mut sequence = Sequence {
        runner,
        measured: Measurements::default(),
        full_size: mtu.min(STANDARD_MTU) as usize + ETHERNET_HEADER,
    };
    sequence.check_silence()?;
    sequence.check_sizes(mtu)?;
    let finished = sequence.overload().and_then(|()| sequence.search_rates());
    sequence.measured.stopped = finished.err().map(|error| format!("{error:#}"));
    Ok(sequence.measured)
}

struct Sequence<'a> {
    runner: &'a StepRunner<'a>,
    measured: Measurements,
    /// The size of the largest ordinary frame.
    full_size: usize,
}

fn load(kind: StepKind, frames: Frames) -> Load {
    let rate = None;
    Load { kind, frames, rate }
}

fn no_hold() -> anyhow::Result<()> {
    Ok(())
}

impl Sequence<'_> {
    fn step<H>(&mut self, mut load: Load, hold: impl FnOnce() -> anyhow::Result<H>) -> anyhow::Result<Step> {
        let number = self.measured.steps.len() + 1;
        load.frames.stream = number as u16;
        let step = self.runner.run(load, hold)?;
        message!("{}", report::progress(number, &step));
        self.measured.steps.push(step.clone());
        Ok(step)
    }

    fn check_silence(&self) -> anyhow::Result<()> {
        let (port, mode) = (&self.runner.args.receive, self.runner.attachment.engine.mode());
        message!("listening on {port} ({})", mode.as_str());
        let step = self
            .runner
            .run(load(StepKind::Listen, Frames::of_size(MIN_FRAME, 0)), no_hold)?;
        let foreign = step.file.packets() - step.file.lldp;
        ensure!(
            foreign == 0,
            "{foreign} frames of another sender arrived at {port}, so nothing was sent; join the two ports by a cable, \
             without a switch"
        );
        Ok(())
    }

    fn check_sizes(&mut self, mtu: u32) -> anyhow::Result<()> {
        let step = self.step(load(StepKind::Sizes, Frames::of_all_sizes(mtu)), no_hold)?;
        let (send, receive) = (&self.runner.args.send, &self.runner.args.receive);
        ensure!(
            step.file.intact + step.file.corrupted > 0,
            "none of the {} frames sent on {send} arrived at {receive}; join the two ports by a cable, without a switch",
            step.sent
        );
        Ok(())
    }

    fn overload(&mut self) -> anyhow::Result<()> {
        let engine = &self.runner.attachment.engine;
        let buffer_bytes = engine.history().and_then(|history| history.receive_buffer_bytes);
        let buffer_bytes = buffer_bytes.context("the receive thread does not respond")?;
        let frames = Frames::of_size(
            self.full_size,
            buffer_bytes / self.full_size as u64 + EXCESS_FRAMES,
        );
        let step = self.step(load(StepKind::RingOverload, frames), || Ok(engine.pause()?))?;
        // In zero-copy mode the NIC has run out of buffers already.
        if step.has_lost_in_nic() {
            return Ok(());
        }
        self.overload_nic()
    }

    /// Unless it is zero-copy, the kernel empties the NIC's ring whatever captured does. It stops without interrupts.
    fn overload_nic(&mut self) -> anyhow::Result<()> {
        let port = MirrorInterface(self.runner.args.receive.clone());
        let prepared = match test_port::describe(&port.0).ring {
            None => Err("the driver reports no receive ring".to_owned()),
            Some(_) if self.runner.args.ring.busy_poll.is_some() => {
                Err("--busy-poll needs no interrupts".into())
            }
            Some(ring) => nic::delay_interrupts(&port, settings_directory::get())
                .map(|delay| (ring, delay))
                .map_err(|error| format!("its interrupts cannot be delayed: {error}")),
        };
        match prepared {
            Ok((ring, delay)) => {
                let frames = Frames::of_size(self.full_size, 2 * u64::from(ring) + EXCESS_FRAMES);
                self.step(load(StepKind::NicOverload, frames.in_one_flow()), || Ok(delay))?;
            }
            Err(why) => self.measured.nic_overload_skipped = Some(why),
        }
        Ok(())
    }

    fn search_rates(&mut self) -> anyhow::Result<()> {
        for size in [MIN_FRAME, self.full_size] {
            let count = self.runner.args.max_size / (size as u64 + BLOCK_OVERHEAD);
            let found = rate_search::search(size, |rate| {
                let (kind, frames) = (StepKind::Rate, Frames::of_size(size, count));
                self.step(Load { kind, frames, rate }, no_hold).map(|step| Trial {
                    rate: step.packets_per_second,
                    is_lossless: step.sent > 0 && step.file.intact == step.sent,
                })
            })?;
            self.measured.rates.push(found);
        }
        Ok(())
    }
}
