//! Decides what an analysis says about itself, so that "no alerts" is never mistaken for "nothing there".

use std::path::Path;

use trawl_analyzer::replay::messages::{Messages, RejectedRule};
use trawl_analyzer::replay::totals::AlertTotals;
use trawl_text::counted;

use super::alerts::MAX_ROWS;
use super::networks::Networks;
use super::packets::{PacketSummary, UNDATED};
use super::rules::RuleFile;

/// Most lines of one kind.
const MAX_LINES: usize = 20;

pub struct Analysis<'a> {
    pub name: &'a str,
    pub version: &'a str,
    /// The flag that names a file of settings.
    pub config_flag: &'a str,
    pub rules: &'a [RuleFile],
    pub networks: &'a Networks,
    pub packets: &'a PacketSummary,
    pub messages: &'a Messages,
    pub totals: &'a AlertTotals,
}

#[derive(Default)]
pub struct Findings {
    /// Rules that did not run, and packets that were not inspected. They make the command fail.
    pub problems: Vec<String>,
    /// What can hide a match although all rules ran over all packets.
    pub warnings: Vec<String>,
}

impl Analysis<'_> {
    pub fn summary(&self) -> String {
        let alerts = match self.totals.alerts {
            0 => "No alerts".into(),
            count => counted(count, "alert"),
        };
        format!("{alerts}: {}", self.method())
    }

    /// Which rules ran over which packets.
    pub fn method(&self) -> String {
        let share = |part: Option<u64>, all, noun| match part {
            Some(part) if part == all => counted(all, noun),
            Some(part) => format!("{part} of {}", counted(all, noun)),
            None => format!("an unknown number of {noun}s"),
        };
        format!(
            "Suricata {} ran {} over {} of {}, with HOME_NET {}",
            self.version,
            share(
                self.totals
                    .statistics
                    .rules_loaded
                    .or(self.rules.is_empty().then_some(0)),
                self.rule_count(),
                "rule"
            ),
            share(self.packets_read(), self.packets.packets, "packet"),
            self.name,
            self.networks.description,
        )
    }

    /// What concerns the packets, and Suricata's own messages.
    pub fn of_packets(&self) -> Findings {
        let mut findings = Findings::default();
        self.add_packets(&mut findings);
        findings
    }

    fn add_packets(&self, findings: &mut Findings) {
        if !self.rules.is_empty() {
            self.check_networks(&mut findings.warnings);
        }
        self.check_packets(&mut findings.problems);
        self.check_traffic(&mut findings.warnings);
        let quoted = |lines: &[String]| first_lines(lines.iter().map(|line| format!("Suricata: {line}")));
        findings.problems.extend(quoted(&self.messages.errors));
        findings.warnings.extend(quoted(&self.messages.warnings));
    }

    pub fn findings(&self) -> Findings {
        let mut findings = Findings::default();
        if !self.rules.is_empty() {
            self.check_rules(&mut findings);
        }
        self.add_packets(&mut findings);
        let unlisted = self.totals.unlisted.iter();
        let unlisted =
            unlisted.map(|(rule, count)| format!("{} cannot be listed, of {rule}", counted(*count, "alert")));
        findings.problems.extend(first_lines(unlisted));
        if self.totals.omitted > 0 {
            findings.warnings.push(format!(
                "the table has the first {MAX_ROWS} alerts; -o json prints all"
            ));
        }
        findings
    }

    fn rule_count(&self) -> u64 {
        self.rules.iter().map(|file| file.rules).sum()
    }

    /// In packets of the capture. Suricata counts the frames that it got, of which some were added or left out.
    fn packets_read(&self) -> Option<u64> {
        let given = self.packets.packets - self.packets.untranslated.total();
        match self.frames_read()? {
            read if read >= self.packets.replayed.frames => Some(given),
            read => (self.packets.replayed.frames == given && self.packets.replayed.wrong_checksums == 0)
                .then_some(read),
        }
    }

    /// Whether Suricata has read all frames of its input. A signal ends Suricata early, with the exit code 0.
    pub fn has_read_all(&self) -> bool {
        self.frames_read()
            .is_some_and(|read| read >= self.packets.replayed.frames)
    }

    fn frames_read(&self) -> Option<u64> {
        self.totals.counter("/decoder/pkts")
    }

    fn check_rules(&self, Findings { problems, warnings }: &mut Findings) {
        warnings.extend(first_lines(self.rules.iter().filter_map(|file| {
            Some(format!(
                "{} {}; it was converted for this run, but a sensor needs it corrected",
                file.name, file.flaw?
            ))
        })));
        let Some(loaded) = self.totals.statistics.rules_loaded else {
            return problems.push("Suricata did not report how many rules it loaded".into());
        };
        match self.rule_count().saturating_sub(loaded) {
            0 => {}
            _ if loaded == 0 => problems.push("no rule was loaded".into()),
            missing => problems.push(format!("{} did not load", counted(missing, "rule"))),
        }
        problems.extend(first_lines(
            self.messages.rejected.iter().map(|rule| self.rejection(rule)),
        ));
        problems.extend(first_lines(self.rules.iter().flat_map(|file| {
            let lines = file.non_utf8_lines.iter();
            lines.map(|line| format!("{}, line {line}: not valid UTF-8", file.name))
        })));
        if let Some(skipped @ 1..) = self.totals.counter("/detect/engines/0/rules_skipped") {
            problems.push(format!(
                "this Suricata skipped {}: it lacks a version or feature that the keyword \"requires\" names",
                counted(skipped, "rule")
            ));
        }
    }

    fn rejection(&self, rule: &RejectedRule) -> String {
        let file = self.rules.iter().find(|file| file.path == Path::new(&rule.file));
        let name = file.map_or(&rule.file, |file| &file.name);
        let id = rule.id.map(|id| format!(", sid {id}")).unwrap_or_default();
        format!("{name}, line {}{id}: {}", rule.line, rule.cause)
    }

    fn check_packets(&self, problems: &mut Vec<String>) {
        let PacketSummary {
            packets,
            untranslated,
            damage,
            ..
        } = self.packets;
        if let Some(damage) = damage {
            problems.push(format!(
                "{}: {damage}; only the packets before that were analyzed",
                self.name
            ));
        }
        if untranslated.total() > 0 {
            problems.push(format!(
                "packets were left out because their link type is not decoded: {untranslated}"
            ));
        }
        let given = packets - untranslated.total();
        match self.packets_read() {
            Some(read) if read >= given => {}
            Some(read) => problems.push(format!(
                "Suricata read only {read} of {}",
                counted(given, "packet")
            )),
            None if self.frames_read().is_some() => problems.push("Suricata did not read all packets".into()),
            None => problems.push("Suricata did not report how many packets it read".into()),
        }
        problems.extend(self.totals.limits_reached().map(|(setting, count)| {
            format!(
                "Suricata reached {setting} {}; raise it with {}",
                counted(count, "time"),
                self.config_flag
            )
        }));
    }

    fn check_networks(&self, warnings: &mut Vec<String>) {
        let addresses = &self.packets.addresses;
        if let Some(miss) = addresses.miss(self.networks) {
            warnings.push(format!(
                "almost no packet of {} is to or from HOME_NET, which most rules need; give --home-net, such as {}",
                miss.families, miss.networks
            ));
        } else if addresses.never_cross() {
            warnings.push(
                "no packet is between HOME_NET and EXTERNAL_NET, which most rules need; try --external-net 0.0.0.0/0,::/0".into(),
            );
        }
    }

    fn check_traffic(&self, warnings: &mut Vec<String>) {
        warnings.extend(self.packets.unknown_ether_types.warning(self.packets.packets));
        let counter = |path| self.totals.counter(path);
        let gaps = format!(
            "with gaps of {} in all; rules miss those bytes, and can match falsely after a gap",
            counted(self.packets.gaps.bytes, "byte")
        );
        for (count, noun, what) in [
            (
                Some(self.packets.truncated),
                "packet",
                "truncated by the snaplen, so rules on content miss them",
            ),
            (Some(self.packets.undated), "packet", UNDATED),
            (
                Some(self.packets.replayed.tunnel_errors),
                "tunnel datagram",
                "with a damaged header or a missing fragment",
            ),
            (
                Some(self.packets.replayed.wrong_checksums),
                "segment",
                "left out for a wrong checksum, as the receiver would discard it",
            ),
            (
                Some(self.packets.in_unknown_tunnel),
                "packet",
                "in a tunnel on another UDP port; 'capture view' names the --tunnel-port to pass",
            ),
            (
                counter("/decoder/invalid"),
                "packet",
                "with headers that Suricata cannot decode",
            ),
            (
                Some(self.packets.one_sided_connections()),
                "TCP connection",
                "with packets in one direction only",
            ),
            (
                counter("/tcp/midstream_pickups"),
                "TCP connection",
                "without the handshake, inspected from the first packet in the capture",
            ),
            (Some(self.packets.gaps.connections), "TCP connection", &gaps),
            (
                counter("/tcp/stream_depth_reached"),
                "TCP stream",
                &format!(
                    "inspected only up to stream.reassembly.depth of {}",
                    self.config_flag
                ),
            ),
            (
                Some(self.totals.partly_decompressed.len() as u64),
                "HTTP connection",
                "with a body that Suricata stopped decompressing, at its limit of time, size or layers",
            ),
        ] {
            if let Some(count @ 1..) = count {
                warnings.push(format!("{} {what}", counted(count, noun)));
            }
        }
    }
}

pub fn first_lines(mut lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut first: Vec<String> = lines.by_ref().take(MAX_LINES).collect();
    if let more @ 1.. = lines.count() {
        first.push(format!("and {more} more of this kind"));
    }
    first
}
