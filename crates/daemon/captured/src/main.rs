use std::io::Write;
use std::process::ExitCode;

use clap::Parser;

fn main() -> ExitCode {
    match trawl_captured::run(trawl_captured::Cli::parse()) {
        Ok(code) => code,
        Err(error) => {
            let priority = trawl_serve::logs::journal_prefix(tracing::Level::ERROR);
            // Standard error may be closed.
            let _ = writeln!(std::io::stderr(), "{priority}trawl-captured: {error:#}");
            ExitCode::from(if error.is::<trawl_captured::WrongUsage>() {
                2
            } else {
                1
            })
        }
    }
}
