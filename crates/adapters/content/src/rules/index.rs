//! Accounts for every rule of the content, and decides whether a layer is broken as a whole.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use super::{Cause, CheckLog, DROPPED_FILE, SkippedRule, filter};
use crate::Origins;

/// So many invalid rules of a layer are always skipped, unless none of its rules is loaded.
const FEW: usize = 10;
/// These two bound the memory that a file of garbage takes.
const MAX_RULES: usize = 2_000_000;
const MAX_SKIPPED: usize = 200_000;

/// The number of a file in [`Index::files`], and a line.
type Position = (u32, u32);

struct Entry {
    position: Position,
    gid: u32,
    sid: Option<u32>,
}

/// The rules of merged content, and what is known about those that Suricata does not load.
#[derive(Default)]
pub struct Index {
    /// Sorted, as Suricata loads them.
    files: Vec<String>,
    /// Sorted by position.
    rules: Vec<Entry>,
    skipped: BTreeMap<Position, Cause>,
    is_overfull: bool,
}

impl Index {
    /// # Errors
    /// A file cannot be read.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut index = Self::default();
        for file in super::files(directory)? {
            index.add_file(&file, BufReader::new(File::open(directory.join(&file))?))?;
        }
        Ok(index)
    }

    /// # Errors
    /// It cannot be read.
    pub fn add_file(&mut self, name: &str, text: impl BufRead) -> io::Result<()> {
        let file = self.files.len() as u32;
        self.files.push(name.into());
        filter(text, io::sink(), |rule| {
            self.is_overfull |= self.rules.len() >= MAX_RULES;
            if !self.is_overfull {
                let (position, gid, sid) = ((file, rule.line), rule.gid(), rule.sid());
                self.rules.push(Entry { position, gid, sid });
                let dropped = (name == DROPPED_FILE).then_some(Cause::Ignored("invalid for suricata-update"));
                if let Some(cause) = dropped.or_else(|| rule.flaw()) {
                    self.skip(position, cause);
                }
            }
            true
        })
    }

    /// The first cause of a rule stays.
    fn skip(&mut self, position: Position, cause: Cause) {
        self.is_overfull |= self.skipped.len() >= MAX_SKIPPED;
        if !self.is_overfull {
            self.skipped.entry(position).or_insert(cause);
        }
    }

    fn entry(&self, position: Position) -> Option<&Entry> {
        let found = self.rules.binary_search_by_key(&position, |rule| rule.position);
        self.rules.get(found.ok()?)
    }

    /// Records what a check has shown, whose Suricata found the content in `directory`.
    pub fn add_log(&mut self, log: &CheckLog, directory: &str, has_passed: bool) {
        // Paths are compared by their components: a list of files in the content can name `./a.rules`.
        let paths: Vec<_> = self
            .files
            .iter()
            .map(|name| Path::new(directory).join(name))
            .collect();
        let files: HashMap<&Path, u32> = paths.iter().map(PathBuf::as_path).zip(0..).collect();
        let file = |path: &String| files.get(Path::new(path)).copied();
        let loaded: Vec<u32> = log.files.iter().filter_map(file).collect();
        let unexplained = match has_passed {
            true => Cause::Ignored("not supported by this Suricata"),
            false => Cause::Refused,
        };
        let failures = log.failures.iter().map(|place| (place, &unexplained));
        let explained = log.skipped.iter().map(|(place, cause)| (place, cause));
        for ((path, line), cause) in explained.chain(failures) {
            let position = file(path).map(|file| (file, *line));
            if let Some(position) = position.filter(|at| self.entry(*at).is_some()) {
                self.skip(position, cause.clone());
            }
        }
        if log.loaded.is_none() {
            return;
        }
        let mut is_loaded = vec![false; self.files.len()];
        for file in loaded {
            is_loaded[file as usize] = true;
        }
        for number in 0..self.rules.len() {
            let position = self.rules[number].position;
            if !is_loaded[position.0 as usize] {
                let cause = match self.files[position.0 as usize].ends_with(".rules") {
                    true => "its file is not in rule-files",
                    false => "its file is not named *.rules",
                };
                self.skip(position, Cause::Ignored(cause));
            }
        }
    }

    /// Whether Suricata has loaded fewer rules than the known causes explain.
    pub fn lacks_causes(&self, log: &CheckLog) -> bool {
        let expected = self.rules.len() - self.skipped.len();
        log.loaded.is_some_and(|loaded| loaded < expected)
    }

    pub fn refused(&self) -> usize {
        self.skipped.values().filter(|cause| cause.is_refusal()).count()
    }

    /// Why the content must not be used, not even without its invalid rules. Rules that fail only beside the other
    /// layers or the networks of the tap do not count against their layer.
    pub fn broken_layer(&self, origins: &Origins) -> Option<String> {
        let layer = |(file, _): Position| origins.get(Path::new(&self.files[file as usize]));
        let is_invalid = |position: &Position| {
            matches!(
                self.skipped.get(position),
                Some(Cause::Invalid(_) | Cause::NoSid | Cause::Refused)
            )
        };
        let mut layers: Vec<_> = origins.values().collect();
        layers.sort();
        layers.dedup();
        let broken = layers.into_iter().find_map(|name| {
            let positions = self.rules.iter().map(|rule| rule.position);
            let positions = positions.filter(|position| layer(*position) == Some(name));
            let (all, invalid) = (positions.clone().count(), positions.clone().filter(is_invalid).count());
            let first = self.describe(positions.clone().find(is_invalid)?)?;
            let sid = first.sid.map(|sid| format!("sid {sid}, ")).unwrap_or_default();
            let is_all_skipped = positions.clone().all(|position| self.skipped.contains_key(&position));
            (is_all_skipped || invalid > FEW && invalid > all / 2).then(|| {
                let (file, line, cause) = (trawl_text::clean(&first.file, 80), first.line, first.cause);
                format!(
                    "invalid rule in {file}, line {line}; correct the file: {invalid} of {all} rules of {name} are invalid ({sid}{cause})"
                )
            })
        });
        let overfull =
            || format!("more than {MAX_RULES} rules, or {MAX_SKIPPED} that cannot be loaded; remove some");
        broken.or_else(|| self.is_overfull.then(overfull))
    }

    /// Records the rules that a later one with the same sid and a higher `rev` has replaced, after a check has passed.
    pub fn add_replaced(&mut self) {
        let mut newest = HashMap::new();
        let mut replaced = Vec::new();
        for rule in &self.rules {
            if let Some(sid) = rule.sid.filter(|_| !self.skipped.contains_key(&rule.position)) {
                replaced.extend(newest.insert((rule.gid, sid), rule.position));
            }
        }
        for position in replaced {
            self.skip(position, Cause::Ignored("replaced by a higher rev"));
        }
    }

    pub fn skipped(&self) -> Vec<SkippedRule> {
        let positions = self.skipped.keys();
        positions
            .filter_map(|position| self.describe(*position))
            .collect()
    }

    fn describe(&self, position: Position) -> Option<SkippedRule> {
        let (cause, sid) = (self.skipped.get(&position)?, self.entry(position)?.sid);
        // A typo before the sid hides it from Suricata.
        let is_typo = sid.is_some() && *cause == Cause::NoSid;
        Some(SkippedRule {
            file: self.files[position.0 as usize].clone(),
            line: position.1,
            sid,
            cause: if is_typo { &Cause::Refused } else { cause }.text().into(),
            is_refused: cause.is_refusal(),
        })
    }
}
