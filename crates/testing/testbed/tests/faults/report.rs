//! Prints the results of the rows.

use std::fmt::Write;
use std::path::Path;
use std::process::ExitCode;

/// The result of a row.
#[derive(Default)]
pub struct Outcome {
    pub name: &'static str,
    pub component: String,
    pub proof: String,
    pub end: String,
    pub seconds: f64,
    /// Violated invariants.
    pub violations: Vec<String>,
}

impl Outcome {
    pub fn new(name: &'static str, component: String) -> Self {
        Self {
            name,
            component,
            ..Self::default()
        }
    }
}

/// Prints the result of a row.
pub fn print_row(outcome: Outcome) -> Outcome {
    let verdict = if outcome.violations.is_empty() {
        "ok"
    } else {
        "FAILED"
    };
    println!("row {} ... {verdict} ({:.0} s)", outcome.name, outcome.seconds);
    for check in &outcome.violations {
        println!("    {check}");
    }
    outcome
}

/// Prints the table, writes it to `target/faults.txt`, and counts.
pub fn finish(outcomes: &[Outcome]) -> ExitCode {
    let table = render(outcomes);
    println!("\n{table}");
    let target = std::env::var("CARGO_TARGET_DIR")
        .unwrap_or_else(|_| concat!(env!("CARGO_MANIFEST_DIR"), "/../../../target").into());
    if let Err(error) = std::fs::write(Path::new(&target).join("faults.txt"), &table) {
        eprintln!("the table could not be written: {error}");
    }
    let failed = outcomes.iter().filter(|o| !o.violations.is_empty()).count();
    println!("{} passed, {failed} failed", outcomes.len() - failed);
    if failed == 0 && !outcomes.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

fn render(outcomes: &[Outcome]) -> String {
    let mut text = String::new();
    let _ = writeln!(
        text,
        "{:<10} {:<52} {:<26} {:>4}  {:<6} proved by",
        "component", "fault", "end", "s", "checks"
    );
    for o in outcomes {
        let invariants = if o.violations.is_empty() {
            "ok".into()
        } else {
            format!("{} bad", o.violations.len())
        };
        let component = &o.component;
        let _ = writeln!(
            text,
            "{component:<10} {:<52} {:<26} {:>4.0}  {invariants:<6} {}",
            o.name, o.end, o.seconds, o.proof
        );
        for check in &o.violations {
            let _ = writeln!(text, "{:>11}! {check}", "");
        }
    }
    text
}
