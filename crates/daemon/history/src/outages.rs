//! The times at which an interface of the tap could not receive. They are known only afterwards, when the blocks of those
//! times are written, so they have a file of their own.

use std::io;
use std::ops::Range;
use std::path::Path;

use trawl_control::Omission;
use trawl_util::{Flush, replace_file};

use crate::ring::DiskRing;

const FILE: &str = "outages.json";
/// For each interface and cause. Beyond this, the two that are closest to each other become one.
const MAX_PERIODS: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Outages {
    periods: Vec<Omission>,
    saved: Vec<Omission>,
}

impl Outages {
    fn add(&mut self, new: Omission) {
        let is_alike = |known: &mut Omission| (known.cause, &known.interface) == (new.cause, &new.interface);
        let mut alike = Vec::from_iter(self.periods.extract_if(.., is_alike));
        alike.push(new);
        alike.sort_by_key(|period| period.from_ns);
        while let Some((distance, at)) = (1..alike.len())
            .map(|at| (alike[at].from_ns.saturating_sub(alike[at - 1].until_ns), at))
            .min()
            && (distance == 0 || alike.len() > MAX_PERIODS)
        {
            let until_ns = alike.remove(at).until_ns;
            alike[at - 1].until_ns = until_ns.max(alike[at - 1].until_ns);
        }
        self.periods.extend(alike);
        self.periods.sort_by_key(|period| period.from_ns);
    }
}

pub(crate) fn read(directory: &Path) -> io::Result<Vec<Omission>> {
    match std::fs::read(directory.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}

pub(crate) fn within(mut periods: Vec<Omission>, window: &Range<u64>) -> Vec<Omission> {
    periods.retain_mut(|period| {
        period.from_ns = period.from_ns.max(window.start);
        period.until_ns = period.until_ns.min(window.end);
        period.from_ns < period.until_ns
    });
    periods
}

impl DiskRing {
    /// Notes outages, which may overlap known ones. The writer saves them.
    pub fn add_outages(&self, outages: impl IntoIterator<Item = Omission>) {
        for outage in outages {
            self.state.lock().outages.add(outage);
        }
    }

    /// The parts of all outages within a window, also of those that an earlier process has noted.
    #[must_use]
    pub fn outages(&self, window: &Range<u64>) -> Vec<Omission> {
        within(self.state.lock().outages.periods.clone(), window)
    }

    pub(crate) fn load_outages(&self) {
        match read(&self.directory) {
            Ok(outages) => self.add_outages(outages),
            Err(error) => {
                tracing::warn!(directory = %self.directory.display(), %error, "cannot read when the link was down");
            }
        }
    }

    /// Writes them if they have changed, without those that are older than all packets.
    pub(crate) fn save_outages(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        let oldest_ns = state
            .segments
            .iter()
            .map(|segment| segment.period().start)
            .min()
            .unwrap_or(0);
        state.outages.periods.retain(|period| period.until_ns > oldest_ns);
        if !state.is_recovered || state.outages.periods == state.outages.saved {
            return Ok(());
        }
        let periods = state.outages.periods.clone();
        drop(state);
        replace_file(
            &self.directory.join(FILE),
            &serde_json::to_vec(&periods)?,
            0o600,
            Flush::Data,
        )?;
        self.state.lock().outages.saved = periods;
        Ok(())
    }
}
