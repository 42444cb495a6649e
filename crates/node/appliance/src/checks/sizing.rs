//! Shows how the machine is divided, and whether that is enough for its link.

use bytesize::ByteSize;
use trawl_control::AttachmentStatus;

use super::Check;
use crate::configuration::Configuration;
use crate::facts::Facts;
use crate::sizing::{QUEUE_MBPS, Sizing};

pub fn check(file: &Configuration, facts: &Facts) -> Option<Check> {
    let sizing = facts.sizing.as_ref()?;
    let queues: u64 = facts.tap_nics.iter().map(|nic| nic.queues).sum();
    let slowest = sizing.analyzers.iter().map(|one| one.mbps).min();
    let estimate = slowest
        .filter(|_| sizing.shortage.is_none() && queues > 0)
        .map(|mbps| mbps.min(queues * QUEUE_MBPS));

    let mut lines = allocations(sizing);
    lines.extend(facts.attachments.iter().flatten().map(storage));
    lines.extend(estimate.map(|mbps| {
        format!(
            "estimate, not measured: analyzes about {mbps} Mbit/s from {}",
            counted(queues, "receive queue")
        )
    }));
    let text = lines.join("\n");
    let (outcome, warning) = match &sizing.shortage {
        Some(shortage) => (Err(format!("{shortage}\n{text}")), None),
        None => (
            Ok(text),
            estimate.and_then(|mbps| overload(file, facts, mbps, slowest > estimate)),
        ),
    };
    Some(Check {
        is_advisory: true,
        warning,
        ..Check::new("sizing", outcome)
    })
}

fn allocations(sizing: &Sizing) -> Vec<String> {
    let mut lines = vec![format!(
        "{} and {} of memory; the capture daemon may use {}",
        counted(sizing.machine.cpus, "CPU"),
        ByteSize::mib(sizing.machine.memory_mib),
        ByteSize::mib(sizing.captured_mib)
    )];
    lines.extend(sizing.analyzers.iter().map(|one| {
        format!(
            "{:?}: {} and {}",
            one.analyzer,
            counted(one.cpus, "CPU"),
            ByteSize::mib(one.limit_mib)
        )
    }));
    if !sizing.is_automatic && !sizing.analyzers.is_empty() {
        lines.push("these sizes are fixed; set sizing.automatic to fit them to the machine".into());
    }
    lines
}

/// The limits that the capture daemon has derived from the memory and the disk.
fn storage(tap: &AttachmentStatus) -> String {
    let archive = tap.archive.as_ref().filter(|archive| archive.is_open);
    let limits = [
        (
            "history in memory",
            tap.history.as_ref().map(|history| history.budget_bytes),
        ),
        (
            "history on disk",
            tap.disk_history.as_ref().map(|history| history.budget_bytes),
        ),
        ("archive", archive.map(|archive| archive.budget_bytes)),
    ];
    let limits = limits.map(|(name, bytes)| match bytes {
        Some(bytes) => format!("{name} {}", ByteSize(bytes)),
        None => format!("no {name}"),
    });
    let flows = tap.flows_on_disk.as_ref().and_then(|disk| {
        let since = jiff::Timestamp::from_nanosecond(disk.from_ns?.into()).ok()?;
        let limit = ByteSize(disk.budget_bytes);
        Some(format!(
            ", flow history on disk {limit} back to {}",
            since.strftime("%F %R UTC")
        ))
    });
    format!(
        "{}: {}{}",
        tap.tap.name,
        limits.join(", "),
        flows.unwrap_or_default()
    )
}

fn overload(file: &Configuration, facts: &Facts, estimate_mbps: u64, lacks_queues: bool) -> Option<String> {
    let (subject, mbps, alternative) = match file.sizing.as_ref().and_then(|sizing| sizing.peak_mbps) {
        Some(peak) => ("sizing.peakMbps", peak, ""),
        None => (
            "the link",
            facts.tap_nics.iter().filter_map(|nic| nic.link_mbps).sum(),
            ", or set sizing.peakMbps if the link carries less",
        ),
    };
    let slowest = facts
        .sizing
        .as_ref()?
        .analyzers
        .iter()
        .min_by_key(|one| one.mbps)?;
    let remedy = match file.tap.as_ref()?.cut_encrypted {
        _ if lacks_queues => "give the NIC more receive queues",
        _ if slowest.lacks_memory => "give Suricata more memory",
        true => "give the analyzers more CPUs",
        false => "give the analyzers more CPUs, or set tap.cutEncrypted",
    };
    (mbps > estimate_mbps).then(|| {
        format!("{subject} ({mbps} Mbit/s) is faster than the estimate, so packets may be dropped; {remedy}{alternative}")
    })
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::baseline;
    use crate::checks::Level;
    use crate::checks::tests::{attachment, healthy};
    use crate::sizing::Machine;
    use crate::sizing::machine::Nic;
    use crate::sizing::tests::{machine, sized, with_tap};

    fn line(machine: Machine, link_mbps: Option<u64>, fields: Value) -> Check {
        let file = with_tap(fields);
        let history = json!({"packets": 0, "budgetBytes": 512 << 20, "completeFromNs": 0});
        let facts = Facts {
            sizing: Some(sized(machine, &file)),
            tap_nics: vec![Nic { link_mbps, queues: 1 }],
            attachments: Ok(vec![attachment(&json!({"history": history}))]),
            ..healthy()
        };
        check(&file, &facts).unwrap()
    }

    #[test]
    fn shows_the_sizes_and_labels_the_rate_an_estimate() {
        assert_eq!(
            line(machine(8, 16), Some(1000), json!({})).text(),
            "8 CPUs and 15.2 GiB of memory; the capture daemon may use 3.8 GiB\n\
             Suricata: 6 CPUs and 3.8 GiB\n\
             mirror: history in memory 512.0 MiB, no history on disk, no archive\n\
             estimate, not measured: analyzes about 1200 Mbit/s from 1 receive queue"
        );
    }

    #[test]
    fn estimate_is_limited_by_the_queues_of_the_nic() {
        assert!(
            line(machine(32, 64), None, json!({}))
                .text()
                .contains("about 1300 Mbit/s")
        );
    }

    #[test]
    fn warns_of_a_faster_link_unless_its_peak_is_lower() {
        let of = |link, peak: Option<u64>| line(machine(2, 5), link, json!({"sizing": {"peakMbps": peak}}));
        assert!(
            of(Some(1000), None)
                .text()
                .contains("the link (1000 Mbit/s) is faster")
        );
        assert_eq!(of(Some(1000), None).level(), Level::Warning);
        assert_eq!(of(Some(1000), Some(200)).level(), Level::Ok);
        assert_eq!(of(None, Some(201)).level(), Level::Warning);
    }

    #[test]
    fn estimate_is_limited_by_the_memory_for_open_connections() {
        let check = line(machine(2, 5), Some(1000), json!({"tap": {"cutEncrypted": true}}));
        let text = check.text();
        assert!(
            text.contains("about 600 Mbit/s") && text.contains("give Suricata more memory"),
            "{text}"
        );
    }

    #[test]
    fn small_machine_is_reported_and_rolls_no_update_back() {
        let before = baseline::of_checks(&[line(machine(8, 16), None, json!({}))]);
        for automatic in [true, false] {
            let check = line(machine(2, 3), None, json!({"sizing": {"automatic": automatic}}));
            assert_eq!(check.level(), Level::Problem);
            assert!(check.text().contains("too small for Suricata") && !check.text().contains("estimate"));
            assert!(baseline::regressions(vec![check], &before).is_empty());
        }
    }
}
