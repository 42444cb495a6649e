//! The names of the exports of one alert: `NAME.pcapng`, then `NAME.2.pcapng`, and so on.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::{fs, io};

use trawl_api::CaptureJob;

use super::name;

/// The name of an export, without its extension.
pub(super) fn numbered(name: &str, number: u64) -> String {
    match number {
        ..=1 => name.into(),
        _ => format!("{name}.{number}"),
    }
}

/// The reverse of [`numbered`].
pub(super) fn split(stem: &str) -> (&str, u64) {
    stem.rsplit_once('.')
        .and_then(|(name, number)| Some((name, number.parse::<u32>().ok()?.into())))
        .unwrap_or((stem, 1))
}

/// The numbers that files or manifests in a directory have, by the name of their job.
pub struct ExportNumbers(HashMap<String, BTreeSet<u64>>);

impl ExportNumbers {
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut all = HashMap::<_, BTreeSet<_>>::new();
        for entry in fs::read_dir(directory)? {
            let file = entry?.file_name();
            let file = file.to_string_lossy();
            if let Some(stem) = file.trim_end_matches(".manifest.json").strip_suffix(".pcapng") {
                let (name, number) = split(stem);
                all.entry(name.to_owned()).or_default().insert(number);
            }
        }
        Ok(Self(all))
    }

    pub fn newest_first(&self, job: &CaptureJob) -> impl Iterator<Item = u64> {
        self.0.get(name(job)).into_iter().flatten().rev().copied()
    }

    pub fn next(&self, job: &CaptureJob) -> u64 {
        self.newest_first(job).next().map_or(1, |newest| newest + 1)
    }
}
