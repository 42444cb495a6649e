//! The steps of the self-test, in their order.

use anyhow::{Context, bail};
use trawl_dataplane::MirrorInterface;
use trawl_dataplane::nic::{self, test_port};

use super::frames::{ETHERNET_HEADER, Frames, MIN_FRAME};
use super::rate_search::{self, Trial};
use super::report;
use super::step::{BLOCK_OVERHEAD, Load, StepRunner};
use super::verdict::{Measurements, Step, StepKind};
use crate::attachment::settings_directory;
use crate::output::message;

const STANDARD_MTU: u32 = 1500;
/// Frames by which an overload exceeds the buffers, for those that a NIC holds in its own memory.
const EXCESS_FRAMES: u64 = 4096;

/// Runs all steps. Fails when the ports are not joined by a cable of their own; any other error ends the measurements.
pub(super) fn run(runner: &StepRunner<'_>, mtu: u32) -> anyhow::Result<Measurements> {
    let mut sequence = Sequence {
        runner,
        measured: Measurements::default(),
        full_size: mtu.min(STANDARD_MTU) as usize + ETHERNET_HEADER,
    };
    match sequence.run(mtu) {
        Ok(None) => {}
        Ok(Some(WrongCable(found))) => bail!("{found}; join the two ports by a cable, without a switch"),
        Err(error) => sequence.measured.stopped = Some(format!("{error:#}")),
    }
    Ok(sequence.measured)
}

/// What shows that the ports are not joined by a cable of their own.
struct WrongCable(String);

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

fn no_pause() -> anyhow::Result<()> {
    Ok(())
}

impl Sequence<'_> {
    fn step<H>(&mut self, mut load: Load, pause: impl FnOnce() -> anyhow::Result<H>) -> anyhow::Result<Step> {
        let number = self.measured.steps.len() + 1;
        load.frames.stream = number as u16;
        let step = self.runner.run(load, pause)?;
        message!("{}", report::progress(number, &step));
        self.measured.steps.push(step.clone());
        Ok(step)
    }

    fn run(&mut self, mtu: u32) -> anyhow::Result<Option<WrongCable>> {
        let (send, receive) = (&self.runner.args.send, &self.runner.args.receive);
        message!(
            "listening on {receive} ({})",
            self.runner.attachment.engine.mode().as_str()
        );
        let listen = load(StepKind::Listen, Frames::of_size(MIN_FRAME, 0));
        let heard = self.runner.run(listen, no_pause)?.file;
        let foreign = heard.packets() - heard.lldp;
        if foreign > 0 {
            let found =
                format!("{foreign} frames of another sender arrived at {receive}, so nothing was sent");
            return Ok(Some(WrongCable(found)));
        }
        let Step { sent, file, .. } =
            self.step(load(StepKind::Sizes, Frames::of_all_sizes(mtu)), no_pause)?;
        if file.intact + file.corrupted == 0 {
            let found = format!("none of the {sent} frames sent on {send} arrived at {receive}");
            return Ok(Some(WrongCable(found)));
        }
        self.overload()?;
        self.search_rates().map(|()| None)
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
                self.step(Load { kind, frames, rate }, no_pause)
                    .map(|step| Trial {
                        rate: step.packets_per_second,
                        is_lossless: step.sent > 0 && step.file.intact == step.sent,
                        // Each thread sends an equal share, which can leave a remainder.
                        is_cut_short: step.planned - step.sent < 64,
                    })
            })?;
            self.measured.rates.push(found);
        }
        Ok(())
    }
}
