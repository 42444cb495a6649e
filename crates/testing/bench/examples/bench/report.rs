//! The table on the terminal and the JSON file.

use serde::Serialize;
use serde_json::json;

use crate::results::Row;
use crate::table::table;
use crate::{Arguments, Outcome};

/// The machine and the tools that were measured.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Conditions {
    kernel: String,
    cores: usize,
    /// Load average of the minute before the measurement.
    load: f64,
    tools: Vec<String>,
}

impl Conditions {
    pub fn now() -> Outcome<Self> {
        let load = std::fs::read_to_string("/proc/loadavg")?;
        let first = |command: &str, argument: &str| {
            let output = std::process::Command::new(command).arg(argument).output().ok()?;
            let text = [output.stdout, output.stderr].concat();
            let text = String::from_utf8_lossy(&text).into_owned();
            text.lines()
                .find(|line| line.chars().any(|c| c.is_ascii_digit()))
                .map(str::trim)
                .map(str::to_owned)
        };
        let tools = [
            ("tcpdump", "--version"),
            ("dumpcap", "--version"),
            ("netsniff-ng", "--version"),
        ];
        Ok(Self {
            kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease")?
                .trim()
                .to_owned(),
            cores: std::thread::available_parallelism()?.get(),
            load: load
                .split(' ')
                .next()
                .and_then(|n| n.parse().ok())
                .unwrap_or(f64::NAN),
            tools: tools
                .iter()
                .filter_map(|(command, argument)| first(command, argument))
                .collect(),
        })
    }

    /// The sentence above the table.
    fn text(&self, arguments: &Arguments) -> String {
        format!(
            "Linux {}, {} cores, load {} before it began; {}. Medians of {} interleaved rounds of {} s, files in {}.",
            self.kernel,
            self.cores,
            self.load,
            self.tools.join("; "),
            arguments.rounds,
            arguments.seconds,
            arguments.directory.display()
        )
    }

    pub fn warn_of_load(&self) {
        if self.load > 0.3 {
            eprintln!(
                "other processes use this machine: compare the ratios, and repeat the measurement when it is idle"
            );
        }
    }
}

/// Prints the table with its conditions, and writes it beside the JSON file.
pub fn print(rows: &[Row], conditions: &Conditions, arguments: &Arguments) -> Outcome<()> {
    let text = format!("{}\n\n{}", conditions.text(arguments), table(rows));
    let path = arguments.output.with_extension("md");
    println!("\n{text}\nwritten to {}", path.display());
    std::fs::write(&path, text)?;
    Ok(())
}

pub fn write(rows: &impl Serialize, conditions: &Conditions, arguments: &Arguments) -> Outcome<()> {
    let report = json!({
        "area": arguments.area.name(), "conditions": conditions, "rounds": arguments.rounds,
        "seconds": arguments.seconds, "rate": arguments.rate, "rows": rows,
    });
    std::fs::write(&arguments.output, serde_json::to_vec_pretty(&report)?)?;
    println!("written to {}", arguments.output.display());
    Ok(())
}
