//! All that was measured, as JSON and as Markdown.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use serde::Serialize;
use trawl_util::{Flush, replace_file};

use crate::Arguments;
use crate::accounts::{self, Account, Counts};
use crate::captures::Capture;
use crate::growth::{ANALYZER_WARM_UP_SECONDS, Change, Growth, Role, Usage};
use crate::ladder::{self, Rung};
use crate::sender::Sent;
use crate::setup::ANALYZER_PROCESSES;

/// The share of the rate that the sender must reach.
const MIN_SENT_PERCENT: u64 = 95;

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    #[serde(skip)]
    file: PathBuf,
    /// False while the soak runs, and after it was killed. Only a finished report has all its problems.
    is_finished: bool,
    pub problems: Vec<String>,
    kernel: String,
    pub ladder: Vec<Rung>,
    pub ladder_accounts: Vec<Account>,
    pub rate: u64,
    pub seconds: u64,
    pub warm_up_seconds: u64,
    pub pre_trigger_seconds: u64,
    pub sent: Sent,
    pub accounts: Vec<Account>,
    /// The latest ones.
    pub counts: Option<Counts>,
    /// The accounts of the daemon in each minute, with packets on their way.
    minutes: Vec<Vec<Account>>,
    /// `None` for one that could not be read.
    pub captures: Vec<Option<Capture>>,
    pub programs: BTreeMap<String, Program>,
    pub logs: BTreeMap<String, Vec<String>>,
}

#[derive(Default, Serialize)]
pub struct Program {
    growth: Option<Growth>,
    pub samples: Vec<Usage>,
}

/// A closed terminal or pipe must not end the soak.
pub fn print(line: &str) {
    let _ = writeln!(std::io::stdout(), "{line}");
}

impl Report {
    pub fn new(arguments: &Arguments) -> anyhow::Result<Self> {
        for name in ["captured", "sensor", "standalone", "traffic"] {
            let program = arguments.binaries.join(format!("trawl-{name}"));
            ensure!(program.exists(), "--binaries: {} is missing", program.display());
        }
        fs::create_dir_all(arguments.output.with_file_name(""))?;
        Ok(Self {
            file: arguments.output.clone(),
            kernel: rustix::system::uname().release().to_string_lossy().into(),
            ..Self::default()
        })
    }

    pub fn add_problem(&mut self, problem: String) {
        print(&format!("problem: {problem}"));
        self.problems.push(problem);
    }

    pub fn add_capture(&mut self, capture: anyhow::Result<Capture>) {
        let problems = match &capture {
            Ok(capture) => capture.problems(self.pre_trigger_seconds),
            Err(error) => vec![format!("{error:#}")],
        };
        self.captures.push(capture.ok());
        for problem in problems {
            self.add_problem(format!("capture {}: {problem}", self.captures.len()));
        }
    }

    /// Also prints the line of progress.
    pub fn add_minute(&mut self, counts: Counts) {
        let accounts = counts.daemon_accounts();
        let lost = accounts.iter().map(|a| format!("{} {}", a.place, count(a.lost)));
        let memory = self.programs.iter().filter_map(|(name, program)| {
            Some(format!("{name} {}", mib(program.samples.last()?.anonymous_kib)))
        });
        print(&format!(
            "minute {}: sent {}, alerts {} of {}, captures {}, problems {}; lost: {}; anonymous MiB: {}",
            self.seconds / 60,
            counts.sent.frames,
            counts.observed_alerts,
            counts.sent.alerts,
            self.captures.len(),
            self.problems.len(),
            lost.collect::<Vec<_>>().join(", "),
            memory.collect::<Vec<_>>().join(", "),
        ));
        self.minutes.push(accounts);
        self.counts = Some(counts);
    }

    /// Adds the verdicts on the whole run.
    pub fn finish(&mut self) {
        self.is_finished = true;
        self.problems.extend(accounts::problems(&self.accounts));
        if self.sent.frames * 100 < self.rate * self.seconds * MIN_SENT_PERCENT {
            let problem = format!("the sender has reached less than {MIN_SENT_PERCENT}% of the rate");
            self.problems.push(problem);
        }
        let alerts = self.counts.as_ref().map_or(0, |c| c.observed_severe_alerts);
        if alerts == 0 || alerts != self.captures.len() as u64 {
            let problem = format!(
                "{alerts} severe alerts have led to {} captures",
                self.captures.len()
            );
            self.problems.push(problem);
        }
        for (name, program) in &mut self.programs {
            program.growth = Growth::of(&program.samples, self.warm_up_seconds);
            let role = match ANALYZER_PROCESSES.contains(&name.as_str()) {
                false => Role::Trawl,
                true if self.warm_up_seconds < ANALYZER_WARM_UP_SECONDS => Role::FillingAnalyzer,
                true => Role::Analyzer,
            };
            let too_short = || vec!["has run too briefly after the warm-up to be called flat".into()];
            let problems = program
                .growth
                .as_ref()
                .map_or_else(too_short, |growth| growth.problems(role));
            self.problems
                .extend(problems.iter().map(|p| format!("{name} {p}")));
        }
    }

    /// Replaces the files, so that they are whole at any time.
    pub fn save(&self) -> anyhow::Result<()> {
        for (file, text) in [
            (self.file.clone(), serde_json::to_string(self)?),
            (self.file.with_extension("md"), self.table() + "\n"),
        ] {
            replace_file(&file, text.as_bytes(), 0o666, Flush::Nothing)
                .with_context(|| format!("cannot write {}", file.display()))?;
        }
        Ok(())
    }

    pub fn table(&self) -> String {
        let mut lines = vec![self.summary(), String::new()];
        lines.push("| place | offered | delivered | counted as lost |\n|---|---|---|---|".into());
        lines.extend(self.accounts.iter().map(|account| {
            let (delivered, lost) = (count(account.delivered), count(account.lost));
            format!(
                "| {} | {} | {delivered} | {lost} |",
                account.place, account.offered
            )
        }));
        lines.push(
            "\n| program | anonymous MiB | shared MiB | descriptors | CPU |\n|---|---|---|---|---|".into(),
        );
        lines.extend(
            self.programs
                .iter()
                .filter_map(|(name, program)| program.row(name)),
        );
        lines.push(String::new());
        lines.extend(
            self.problems
                .iter()
                .map(|problem| format!("- Problem: {problem}")),
        );
        if !self.is_finished {
            lines.push("The soak has not finished.".into());
        } else if self.problems.is_empty() {
            lines.push("Every packet is accounted for, and no check has found growth.".into());
        }
        lines.join("\n")
    }

    fn summary(&self) -> String {
        let manifests = || self.captures.iter().flatten().map(|capture| &capture.manifest);
        let mut text = format!(
            "The soak sent {} frames of the mix a second for {} s. Its {} captures began {} s before their \
             alerts, {} of them on disk. They have {} packets and count {} as lost.",
            self.sent.frames / self.seconds.max(1),
            self.seconds,
            self.captures.len(),
            self.pre_trigger_seconds,
            manifests().filter(|manifest| manifest.disk.is_some()).count(),
            manifests().map(|manifest| manifest.packet_count).sum::<u64>(),
            manifests()
                .map(|manifest| manifest.loss_balance.lost())
                .sum::<u64>(),
        );
        if self.warm_up_seconds < ANALYZER_WARM_UP_SECONDS {
            text += " The run was too short to check the anonymous memory of the analyzers.";
        }
        if let Some(highest) = ladder::highest_lossless(&self.ladder) {
            text += &format!(" The highest lossless rate was {highest}.");
            let above = self.ladder.iter().filter(|rung| rung.rate > highest);
            if let Some(Rung { rate, limits }) = above.min_by_key(|rung| rung.rate) {
                text += &format!(" At {rate} the limit was: {}.", limits.join(", "));
            }
        }
        text
    }
}

impl Program {
    fn row(&self, name: &str) -> Option<String> {
        let (growth, first, last) = (self.growth?, self.samples.first()?, self.samples.last()?);
        let memory = |Change { early, late }| format!("{} to {}", mib(early), mib(late));
        Some(format!(
            "| {name} | {} | {} | {} to {} | {:.1}% |",
            memory(growth.anonymous_kib),
            memory(growth.shared_kib),
            growth.descriptors.early,
            growth.descriptors.late,
            (last.cpu_ms - first.cpu_ms) as f64 / 10.0 / (last.second - first.second).max(1) as f64,
        ))
    }
}

fn mib(kib: u64) -> String {
    format!("{:.1}", kib as f64 / 1024.0)
}

fn count(count: Option<u64>) -> String {
    count.map_or_else(|| "not reported".into(), |count| count.to_string())
}
