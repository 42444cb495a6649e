//! The report of the self-test, as text and as JSON. It is meant for a public issue, so it has no address and no host name.

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;
use trawl_control::{AttachmentStatus, CaptureMode, NicVerdict};
use trawl_dataplane::InterfaceName;

use super::rate_search::LosslessRate;
use super::verdict::{self, Finding, Measurements, Step, Verdict};
use crate::APPLICATION;
use crate::commands::check;
use crate::quantity::{format_bit_rate, format_bytes};

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    pub result: Verdict,
    findings: Vec<Finding>,
    lossless_rates: Vec<LosslessRate>,
    program: &'static str,
    kernel: String,
    architecture: &'static str,
    cpus: Option<usize>,
    sender: Port,
    receiver: Port,
    mode: CaptureMode,
    mode_refusals: Vec<String>,
    receive_buffer_bytes: Option<u64>,
    /// As `check` prints them.
    nic: Vec<NicVerdict>,
    steps: Vec<Step>,
}

/// One of the two ports. `None` is what its driver does not report.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Port {
    pub name: String,
    pub driver: Option<String>,
    pub firmware: Option<String>,
    pub bits_per_second: Option<u64>,
    pub mtu: Option<u32>,
    pub queues: Option<u32>,
    /// Descriptors of each receive ring.
    pub ring: Option<u32>,
    /// The counters that changed during the test, and by how much.
    pub counters: BTreeMap<String, i64>,
}

impl Report {
    pub fn new(measured: Measurements, [sender, receiver]: [Port; 2], status: AttachmentStatus) -> Self {
        let findings = verdict::judge(&measured);
        Self {
            result: verdict::overall(&findings),
            findings,
            lossless_rates: measured.rates,
            program: APPLICATION,
            kernel: rustix::system::uname().release().to_string_lossy().into_owned(),
            architecture: std::env::consts::ARCH,
            cpus: std::thread::available_parallelism().ok().map(usize::from),
            sender,
            receiver,
            mode: status.mode,
            mode_refusals: status.mode_refusals,
            receive_buffer_bytes: status.history.and_then(|history| history.receive_buffer_bytes),
            nic: status.nic,
            steps: measured.steps,
        }
    }

    fn write_steps(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\n{:<17}{:>6}", "step", "bytes")?;
        let titles = [
            "packets/s",
            "sent",
            "intact",
            "ring",
            "NIC",
            "history",
            "writer",
            "foreign",
        ];
        titles.iter().try_for_each(|title| write!(f, "{title:>10}"))?;
        for (number, step) in (1..).zip(&self.steps) {
            write!(f, "\n{number:>2} {:<14}{:>6}", step.kind, step.frame_bytes)?;
            let cells = [
                Some(step.packets_per_second),
                Some(step.sent),
                Some(step.file.intact),
                step.balance.lost_ring,
                step.balance.lost_nic,
                Some(step.balance.lost_history),
                Some(step.balance.lost_writer),
                Some(step.file.foreign + step.file.lldp),
            ];
            cells
                .into_iter()
                .try_for_each(|cell| write!(f, "{:>10}", or_dash(cell)))?;
        }
        writeln!(
            f,
            "\nThe columns ring, NIC, history and writer count lost frames; - is not measured.\nForeign frames came from another sender.\n"
        )
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cpus = or_dash(self.cpus);
        writeln!(
            f,
            "{}, Linux {}, {}, {cpus} CPUs",
            self.program, self.kernel, self.architecture
        )?;
        writeln!(f, "\nsender {}\nreceiver {}", self.sender, self.receiver)?;
        let buffers = or_dash(self.receive_buffer_bytes.map(format_bytes));
        writeln!(f, "mode {}, receive buffers {buffers}", self.mode.as_str())?;
        self.mode_refusals
            .iter()
            .try_for_each(|refusal| writeln!(f, "  {refusal}"))?;
        write!(f, "\n{}", check::lines("settings of the receiver", &self.nic))?;
        self.write_steps(f)?;
        self.lossless_rates
            .iter()
            .try_for_each(|rate| writeln!(f, "{}", rate_line(rate)))?;
        for Finding { result, message } in &self.findings {
            let label = match result {
                Verdict::Passed => "note",
                Verdict::Inconclusive => "not proved",
                Verdict::Failed => "WRONG",
            };
            writeln!(f, "{label}: {message}")?;
        }
        f.write_str(match self.result {
            Verdict::Passed => "passed: every frame was written unchanged or counted as lost\n",
            Verdict::Inconclusive => "inconclusive\n",
            Verdict::Failed => "FAILED\n",
        })
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}: driver {}, firmware {}, speed {}, MTU {}, queues {}, ring {}",
            self.name,
            or_dash(self.driver.as_ref()),
            or_dash(self.firmware.as_ref()),
            or_dash(self.bits_per_second.map(|bits| format_bit_rate(bits as f64))),
            or_dash(self.mtu),
            or_dash(self.queues),
            or_dash(self.ring)
        )?;
        self.counters
            .iter()
            .try_for_each(|(name, change)| writeln!(f, "  {change:>+14}  {name}"))
    }
}

fn or_dash(value: Option<impl fmt::Display>) -> String {
    value.map_or("-".into(), |value| value.to_string())
}

fn rate_line(rate: &LosslessRate) -> String {
    let title = format!("highest lossless rate with {} bytes", rate.frame_bytes);
    let Some(packets) = rate.packets_per_second else {
        return format!("{title}: none; every rate that was tried lost frames");
    };
    let bits = format_bit_rate(packets as f64 * rate.frame_bytes as f64 * 8.0);
    if rate.cut_short {
        format!(
            "{title}: {packets} packets/s ({bits}) in a burst that --max-size ended; raise it for a rate that lasts"
        )
    } else if rate.limited_by_sender {
        format!("{title}: at least {packets} packets/s ({bits}); the sender or the link was the limit")
    } else {
        format!("{title}: {packets} packets/s ({bits})")
    }
}

/// The line that is printed when a step has ended.
pub(super) fn progress(number: usize, step: &Step) -> String {
    let (kind, sent, intact, lost) = (step.kind, step.sent, step.file.intact, step.counted_as_lost());
    format!("step {number} ({kind}): {sent} sent, {intact} intact, {lost} counted as lost")
}

/// The counters that differ. One that was reset shows as negative.
pub(super) fn changes(before: &BTreeMap<String, u64>, after: BTreeMap<String, u64>) -> BTreeMap<String, i64> {
    let change = |(name, now): (String, u64)| {
        let change = now.wrapping_sub(*before.get(&name)?).cast_signed();
        (change != 0).then_some((name, change))
    };
    after.into_iter().filter_map(change).collect()
}

/// Replaces the names that udev has made of a MAC address, such as `enx001122334455`.
pub(super) fn without_addresses(mut text: String, ports: [&InterfaceName; 2]) -> String {
    for (port, replacement) in ports.into_iter().zip(["enx-sender", "enx-receiver"]) {
        if port
            .as_str()
            .strip_prefix("enx")
            .is_some_and(|rest| rest.len() == 12)
        {
            text = text.replace(port.as_str(), replacement);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_that_holds_a_mac_address_is_replaced() {
        let [plain, usb] = ["eth1", "enx001122334455"].map(|name| name.parse().unwrap());
        let text = without_addresses("eth1 to enx001122334455".into(), [&plain, &usb]);
        assert_eq!(text, "eth1 to enx-receiver");
    }

    #[test]
    fn lists_only_counters_that_changed() {
        let counters = |all: &[(&str, u64)]| all.iter().map(|(name, n)| ((*name).to_owned(), *n)).collect();
        let before = counters(&[("still", 5), ("up", 5), ("reset", 5), ("gone", 5)]);
        let after = counters(&[("still", 5), ("up", 9), ("reset", 1), ("new", 5)]);
        assert_eq!(
            changes(&before, after),
            [("reset".into(), -4), ("up".into(), 4)].into()
        );
    }

    #[test]
    fn rate_of_a_slow_sender_is_a_lower_bound() {
        let line = |packets_per_second, limited_by_sender, cut_short| {
            rate_line(&LosslessRate {
                frame_bytes: 60,
                packets_per_second,
                limited_by_sender,
                cut_short,
            })
        };
        assert!(line(Some(1000), true, true).contains("in a burst"));
        assert!(line(Some(1000), true, false).contains("at least 1000 packets/s"));
        assert!(line(Some(1000), false, false).contains(": 1000 packets/s"));
        assert!(line(None, false, false).contains("none"));
    }
}
