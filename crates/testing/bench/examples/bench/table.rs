//! The table of `dev/bench packets`.

use trawl_control::CaptureMode;

use crate::results::{Medians, Ratio, Row};

const HEAD: &str = "\
| work | queues | bytes | tcpdump kpps | dumpcap | netsniff-ng | captured | chosen | to the best, goal | CPU ns: captured / best peer, goal | with the kernel's |
|---|---|---|---|---|---|---|---|---|---|---|
";

/// Formats rows that have the same peers.
pub fn table(rows: &[Row]) -> String {
    HEAD.to_owned() + &rows.iter().map(line).collect::<String>()
}

fn line(row: &Row) -> String {
    let peers: Vec<String> = row.peers.iter().map(rate).collect();
    let reached = row.packets_to_best.reaches(row.goal.packets);
    let packets = ratio(row.packets_to_best) + &verdict(reached, row.goal.packets);
    let cpu = row.goal.cpu.map_or_else(String::new, |goal| {
        let ratio = row.cpu_to_best();
        format!(", {ratio:.2}{}", verdict(Some(ratio <= goal), goal))
    });
    format!(
        "| {} | {} | {} | {} | {} | {} | {packets} | {:.0} / {:.0}{cpu} | {:.0} / {:.0} |\n",
        row.work,
        row.queues,
        row.bytes,
        peers.join(" | "),
        rate(&row.captured),
        row.captured.mode.map_or("", mode),
        row.captured.process_ns_each,
        row.least_process_ns,
        row.captured.process_and_kernel_ns_each,
        row.least_process_and_kernel_ns,
    )
}

fn mode(mode: CaptureMode) -> &'static str {
    match mode {
        CaptureMode::ZeroCopy => "AF_XDP, zero-copy",
        CaptureMode::Copy => "AF_XDP, copy",
        CaptureMode::Generic => "AF_XDP, generic",
        CaptureMode::AfPacket => "AF_PACKET",
    }
}

/// Thousands of packets a second, and the share that was kept where some were lost.
fn rate(medians: &Medians) -> String {
    let least = if medians.limited_by_generator { "≥ " } else { "" };
    let kept = match medians.kept {
        kept if kept < 0.98 => format!(" ({:.0} %)", kept * 100.0),
        _ => String::new(),
    };
    format!("{least}{:.0}{kept}", medians.packets_per_second / 1e3)
}

fn ratio(ratio: Ratio) -> String {
    match ratio {
        Ratio::Exactly(ratio) => format!("{ratio:.2}"),
        Ratio::AtLeast(ratio) => format!("≥ {ratio:.2}"),
        Ratio::AtMost(ratio) => format!("≤ {ratio:.2}"),
        Ratio::Unknown => "?".into(),
    }
}

fn verdict(reached: Option<bool>, goal: f64) -> String {
    match reached {
        Some(true) => " met".into(),
        Some(false) => format!(" **missed** ({goal})"),
        None => format!(" not measured ({goal})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::{Run, Work};

    #[test]
    fn line_says_backend_losses_and_what_the_generator_limited() {
        let run = |received, mode| Run {
            sent: 1_000_000,
            reached: 1_000_000,
            received,
            sending_seconds: 1.0,
            seconds: 1.0,
            process_ns: 90_000_000,
            kernel_ns: 0,
            mode,
        };
        let medians = |received, mode| Medians::of(String::new(), &[run(received, mode)]);
        let peers = [
            medians(900_000, None),
            medians(450_000, None),
            medians(300_000, None),
        ];
        let captured = medians(1_000_000, Some(CaptureMode::AfPacket));
        let row = Row::new(("all", Work::Level), (1, 60), &peers, captured);
        assert_eq!(
            line(&row),
            "| all | 1 | 60 | 900 (90 %) | 450 (45 %) | 300 (30 %) | ≥ 1000 | AF_PACKET | ≥ 1.11 met | 90 / 100 | 90 / 100 |\n"
        );
        let captured = medians(450_000, Some(CaptureMode::Copy));
        let row = Row::new(("all", Work::Everything), (8, 60), &peers, captured);
        assert!(
            line(&row).contains("| AF_XDP, copy | 0.50 **missed** (1.2) | 200 / 100, 2.00 **missed** (1) |"),
            "{}",
            line(&row)
        );
        assert_eq!(table(&[row.clone(), row]).lines().count(), 4);
    }
}
