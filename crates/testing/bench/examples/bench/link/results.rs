//! The figures of all parts, and their tables.

use serde::Serialize;

use super::lossless::LosslessRate;
use super::reach::Reach;
use super::sender::Sent;
use super::sensor::Analysis;
use crate::results::median;

/// What some traffic has cost. Times are nanoseconds of CPU for each frame that was sent.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Round {
    pub sent: Sent,
    /// The cores that processes and receive threads used while frames were sent.
    pub cores: f64,
    pub daemon: f64,
    pub programs: f64,
    pub receiving: f64,
    pub write_back: f64,
}

impl Round {
    /// Both as one.
    pub fn and(self, later: Self) -> Self {
        let sent = Sent {
            frames: self.sent.frames + later.sent.frames,
            bytes: self.sent.bytes + later.sent.bytes,
            seconds: self.sent.seconds + later.sent.seconds,
        };
        let share = self.sent.frames as f64 / sent.frames as f64;
        let mean = |figure: fn(&Self) -> f64| share * figure(&self) + (1.0 - share) * figure(&later);
        Self {
            sent,
            cores: mean(|round| round.cores),
            daemon: mean(|round| round.daemon),
            programs: mean(|round| round.programs),
            receiving: mean(|round| round.receiving),
            write_back: mean(|round| round.write_back),
        }
    }

    /// All CPU time for each frame.
    pub fn ns(&self) -> f64 {
        self.daemon + self.programs + self.receiving + self.write_back
    }

    pub fn gbit_per_cpu_second(&self) -> f64 {
        8.0 * self.sent.bytes as f64 / self.sent.frames as f64 / self.ns()
    }
}

#[derive(Debug, Serialize)]
pub struct Row {
    pub name: String,
    pub rounds: Vec<Round>,
    /// In the warm-up and in all rounds.
    pub lost: u64,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Goal {
    AtLeast(f64),
    AtMost(f64),
    None,
}

#[derive(Debug, Serialize)]
pub struct Ratio {
    pub work: String,
    /// One for each round.
    pub values: Vec<f64>,
    pub goal: Goal,
    /// What makes the comparison unequal.
    pub caveats: Vec<String>,
}

impl Ratio {
    /// Divides a figure of the first row by the same figure of the second, round by round.
    pub fn of(work: String, rows: [&Row; 2], figure: fn(&Round) -> f64, goal: Goal) -> Self {
        let pairs = rows[0].rounds.iter().zip(&rows[1].rounds);
        let losing = rows.iter().filter(|row| row.lost > 0);
        Self {
            work,
            values: pairs
                .map(|(ours, theirs)| figure(ours) / figure(theirs))
                .collect(),
            goal,
            caveats: losing
                .map(|row| format!("{} lost {} packets", row.name, row.lost))
                .collect(),
        }
    }
}

#[derive(Debug, Default, Serialize)]
pub struct Results {
    pub ratios: Vec<Ratio>,
    pub reach: Vec<Reach>,
    pub lossless: Vec<LosslessRate>,
    pub analyses: Vec<Analysis>,
    costs: Vec<(String, Vec<Row>)>,
}

impl Results {
    /// Also prints their medians.
    pub fn add_costs(&mut self, title: String, rows: Vec<Row>) {
        print_header(&[
            &title,
            "Gbit/s",
            "lost",
            "cores",
            "ns per packet: daemon",
            "other programs",
            "receive threads",
            "write-back",
            "Gbit per CPU second",
        ]);
        for Row { name, rounds, lost } in &rows {
            println!(
                "| {name} | {:.2} | {lost} | {:.2} | {:.0} | {:.0} | {:.0} | {:.0} | {:.2} |",
                median(rounds, |round| round.sent.gbit_per_second()),
                median(rounds, |round| round.cores),
                median(rounds, |round| round.daemon),
                median(rounds, |round| round.programs),
                median(rounds, |round| round.receiving),
                median(rounds, |round| round.write_back),
                median(rounds, Round::gbit_per_cpu_second),
            );
        }
        self.costs.push((title, rows));
    }

    pub fn print_ratios(&self) {
        if !self.ratios.is_empty() {
            print_header(&["work", "ratio", "range of the rounds", "goal", "caveats"]);
        }
        for ratio in &self.ratios {
            let value = median(&ratio.values, |value| *value);
            let [least, most] =
                [f64::min, f64::max].map(|pick| ratio.values.iter().copied().fold(value, pick));
            let verdict = |is_met| if is_met { "met" } else { "missed" };
            let goal = match ratio.goal {
                Goal::AtLeast(goal) => format!("at least {goal}: {}", verdict(value >= goal)),
                Goal::AtMost(goal) => format!("at most {goal}: {}", verdict(value <= goal)),
                Goal::None => String::new(),
            };
            let (work, caveats) = (&ratio.work, ratio.caveats.join("; "));
            println!("| {work} | {value:.2} | {least:.2} to {most:.2} | {goal} | {caveats} |");
        }
    }
}

pub fn print_header(columns: &[&str]) {
    println!(
        "\n| {} |\n|---|{}",
        columns.join(" | "),
        "--:|".repeat(columns.len() - 1)
    );
}
