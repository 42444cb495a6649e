//! Prints the status on every console of the kernel. `/dev/console` is only one of them.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use rustix::fs::OFlags;
use trawl_api::{CapturePolicy, NetworkTap};

use crate::checks::{self, Check, Level, LinkMonitors};
use crate::settings::Settings;

const INTERVAL: Duration = Duration::from_secs(10);
/// A problem or warning is repeated for a terminal that was connected later.
const REPEAT: Duration = Duration::from_secs(60);

/// Never returns.
pub async fn run(settings: &Settings) {
    let (mut printed, mut printed_at) = (Vec::new(), Instant::now());
    let mut monitors = LinkMonitors::default();
    loop {
        let checks = checks::run(settings, &mut monitors).await;
        let status = render(&checks);
        let has_changed =
            checks.len() != printed.len() || checks.iter().zip(&printed).any(|(new, old)| !new.is_same(old));
        if has_changed {
            print!("{status}");
        }
        if has_changed
            || printed_at.elapsed() > REPEAT && checks.iter().any(|check| check.level() != Level::Ok)
        {
            print_on_consoles(&format!("\nTrawl sensor\n{status}"));
            (printed, printed_at) = (checks, Instant::now());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The lines that the console shows for the problems of these taps and policies, one for each problem.
pub fn coverage_lines(taps: &[NetworkTap], policies: &[CapturePolicy], now: Timestamp) -> Vec<String> {
    let mut checks = Vec::new();
    checks::coverage::add_objects(&mut checks, taps, policies, now);
    render(&checks).lines().map(String::from).collect()
}

/// Texts can quote a server or a file, so control characters are left out.
pub fn render(checks: &[Check]) -> String {
    let render = |check: &Check| {
        let text = check
            .text()
            .replace(|c: char| c.is_control() && c != '\n', "")
            .replace('\n', &format!("\n{:20}", ""));
        format!(
            "{:<8}{:<11} {text}\n",
            match check.level() {
                Level::Ok => "ok",
                Level::Warning => "WARNING",
                Level::Problem => "PROBLEM",
            },
            check.name
        )
    };
    checks.iter().map(render).collect()
}

/// A console that is missing or blocked must not keep the status from the others.
pub fn print_on_consoles(text: &str) {
    let flags = (OFlags::NOCTTY | OFlags::NONBLOCK).bits().cast_signed();
    for name in fs::read_to_string("/sys/class/tty/console/active")
        .unwrap_or_default()
        .split_whitespace()
    {
        let console = File::options()
            .write(true)
            .custom_flags(flags)
            .open(format!("/dev/{name}"));
        let _ = console.and_then(|mut console| console.write_all(text.as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_lines_are_indented_and_escape_sequences_removed() {
        let check = Check::new("disk", Err("a\x1b[2J\nb".into()));
        assert_eq!(
            render(&[check]),
            "PROBLEM disk        a[2J\n                    b\n"
        );
    }
}
