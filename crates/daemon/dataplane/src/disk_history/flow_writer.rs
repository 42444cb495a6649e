//! The thread that continues the flow history on disk. The flow history is its buffer, so a slow disk costs no memory.

use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use trawl_history::{Cut, DiskRing, Loss, Run, RunLimits, Stage, Writer};

use super::flow_sieve::FlowSieve;
use super::writer::lower_priority;
use crate::capture::statistics::MeasuredLosses;
use crate::ring::flow_history::{FlowHistory, Unwritten};
use crate::{clock, threads};

/// How often the thread takes new frames.
const INTERVAL: Duration = Duration::from_millis(250);
/// Number of recent runs whose memory is used again.
const REUSED_RUNS: usize = 4;

/// When the handle is dropped, the thread writes what is complete, and ends.
pub(crate) struct FlowWriterHandle {
    _running: Sender<()>,
    thread: JoinHandle<()>,
}

impl FlowWriterHandle {
    pub fn start(flows: Arc<FlowHistory>, ring: Arc<DiskRing>, measured: MeasuredLosses) -> io::Result<Self> {
        let (running, stopped) = channel();
        let thread = threads::spawn("trawl-flows", move || {
            lower_priority();
            let limits = RunLimits::new(&ring, 1, u64::MAX);
            let writer = FlowWriter {
                writer: Writer::new(&ring, measured, limits),
                // The writer has read the segments of earlier processes.
                sieve: FlowSieve::new(ring.sieve(clock::realtime_ns())),
                limits,
                opened_ns: flows.opened_ns(),
                flows: &flows,
                ring: &ring,
                until_ns: None,
                latest_runs: Vec::new(),
            };
            writer.run(&stopped);
        })?;
        Ok(Self {
            _running: running,
            thread,
        })
    }

    /// Whether the thread has ended, because the clock was set back.
    pub fn has_ended(&self) -> bool {
        self.thread.is_finished()
    }
}

struct FlowWriter<'a> {
    writer: Writer<'a, Rc<Run>>,
    sieve: FlowSieve,
    limits: RunLimits,
    flows: &'a FlowHistory,
    ring: &'a DiskRing,
    opened_ns: u64,
    /// The writer has taken the frames before this time. `None` before the first ones.
    until_ns: Option<u64>,
    latest_runs: Vec<Rc<Run>>,
}

impl FlowWriter<'_> {
    fn run(mut self, stopped: &Receiver<()>) {
        // Readers of earlier times need not wait for the first block.
        self.writer.start_at(self.opened_ns);
        // A disk that never catches up must not keep the thread writing what has come after its end.
        let mut end_ns = None;
        while end_ns.is_none() && self.flows.opened_ns() == self.opened_ns {
            let mut timeout = INTERVAL;
            loop {
                if threads::receive(stopped, std::mem::take(&mut timeout))
                    == Err(RecvTimeoutError::Disconnected)
                {
                    end_ns.get_or_insert_with(clock::realtime_ns);
                }
                let delay_ns = if end_ns.is_some() {
                    0
                } else {
                    self.sieve.delay_ns()
                };
                let unwritten =
                    self.flows
                        .take_unwritten(self.opened_ns, self.until_ns.unwrap_or(0), delay_ns);
                match unwritten.filter(|next| end_ns.is_none_or(|ns| next.period.start < ns)) {
                    Some(unwritten) => self.write(unwritten),
                    None => break,
                }
            }
        }
        self.writer.finish();
    }

    fn write(
        &mut self,
        Unwritten {
            period,
            chunks,
            losses,
        }: Unwritten,
    ) {
        match self.until_ns.replace(period.end) {
            None => self.writer.start_at(period.start),
            Some(until_ns) if until_ns < period.start => self.skip(until_ns..period.start),
            Some(_) => {}
        }
        losses.into_iter().for_each(|loss| self.writer.record_loss(loss));
        let records = chunks.iter().flat_map(|chunk| chunk.records());
        let mut records = Vec::from_iter(records.filter(|record| period.contains(&record.frame.stamp_ns)));
        records.sort_by_key(|record| record.frame.stamp_ns);
        let refused = self.sieve.judge(&records, &period, self.flows);
        if !refused.is_empty() {
            self.ring.note_gave_way(refused.summary);
        }
        let mut runs = Vec::<Run>::new();
        for record in records {
            if runs
                .last()
                .is_none_or(|run| run.bytes() >= self.limits.bytes || run.frames() >= Run::FULL_FRAMES)
            {
                let mut run = self.reuse_run();
                if !refused.is_empty() {
                    run.name_cut_hosts(refused.hosts());
                }
                runs.push(run);
            }
            match runs.last_mut() {
                Some(run) if refused.has(&record) => run.add_cut(record.frame.stamp_ns, Cut::BeyondCutOff),
                Some(run) => run.add_flow_start(&record.frame.packet(usize::MAX), record.marks_bulk),
                None => {}
            }
        }
        // The disk may hang, and must not keep the flow history from freeing the chunks.
        drop(chunks);
        for mut run in runs {
            run.end_piece();
            let run = Rc::new(run);
            self.latest_runs.truncate(REUSED_RUNS - 1);
            self.latest_runs.insert(0, Rc::clone(&run));
            self.writer.add(0, run);
            while self.writer.write_next() {}
        }
        self.writer.complete_until(0, period.end);
        while self.writer.write_next() {}
    }

    /// Returns an empty run. Reuses the memory of a run that is on the disk, if there is one.
    fn reuse_run(&mut self) -> Run {
        let mut written = self.latest_runs.extract_if(.., |run| Rc::strong_count(run) == 1);
        let mut run = written.next().and_then(Rc::into_inner).unwrap_or_default();
        run.clear();
        run
    }

    fn skip(&mut self, period: Range<u64>) {
        self.ring.note_overrun(period.end);
        self.writer.record_loss(Loss {
            stage: Stage::Disk,
            from_ns: period.start,
            until_ns: period.end - 1,
            packets: None,
        });
    }
}
