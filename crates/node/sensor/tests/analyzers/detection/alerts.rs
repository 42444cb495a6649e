//! Counts the alerts of each case, behind a tap and in Suricata's own reading of a file.

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use trawl_config::pods::Analyzer::Suricata;

use super::cases::{Case, Protocol};
use crate::Pod;
use crate::suricata::MARK_RULE;

/// The rule of `names.rules` for the end of a plain answer. Those below it match the start of a connection.
pub const LAST_BYTES: u64 = 60;

/// The rule of `names.rules` for a connection with this place among those of its client.
pub fn name_rule(protocol: Protocol, place: u64) -> u64 {
    match protocol {
        Protocol::Tls12 | Protocol::Tls13 => 10 + place,
        Protocol::Http => 20 + place,
        Protocol::Quic => 30 + place,
        Protocol::Plain => 40 + place,
        Protocol::Ssh => 50,
    }
}

/// The number of alerts by the index of the case and the rule. An alert on the outside of a tunnel has no case.
#[derive(Debug, Default)]
pub struct Alerts(pub BTreeMap<(Option<usize>, u64), usize>);

impl Alerts {
    pub fn behind_tap(pod: &Pod, cases: &[Case]) -> Self {
        let mut alerts = Self::default();
        for one in pod.observations.0.lock().iter() {
            let addresses = ["source", "destination"].map(|end| &one["flow"][end]["ip"]);
            alerts.add(cases, addresses, &one["details"]["signature"]["rule_id"]);
        }
        alerts
    }

    /// Runs the program on a file, with the settings and rules that the pod has given it.
    pub fn in_file(program: &str, pod: &Pod, cases: &[Case], file: &Path) -> Self {
        let config = pod.context.volumes.config(Suricata).join(trawl_content::CURRENT);
        let logs = tempfile::tempdir().unwrap();
        let output = Command::new(program)
            .current_dir(config)
            .args(["-c", "./suricata.yaml", "--include", "trawl-networks.yaml"])
            .args([
                "--set=default-rule-path=.",
                "--set=classification-file=classification.config",
                "--set=reference-config-file=reference.config",
                "--set=threshold-file=threshold.config",
                "--set=unix-command.enabled=no",
                "--runmode=single",
            ])
            .arg("-l")
            .arg(logs.path())
            .arg("-r")
            .arg(file)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let mut alerts = Self::default();
        for line in fs::read_to_string(logs.path().join("eve.json")).unwrap().lines() {
            let record: Value = serde_json::from_str(line).unwrap();
            let addresses = [&record["src_ip"], &record["dest_ip"]];
            alerts.add(cases, addresses, &record["alert"]["signature_id"]);
        }
        alerts
    }

    fn add(&mut self, cases: &[Case], addresses: [&Value; 2], rule: &Value) {
        let Some(rule) = rule.as_u64().filter(|rule| *rule != MARK_RULE) else {
            return;
        };
        let addresses = addresses.map(|address| address.as_str()?.parse::<IpAddr>().ok());
        let case = cases
            .iter()
            .position(|case| addresses.contains(&Some(case.client)));
        *self.0.entry((case, rule)).or_default() += 1;
    }

    pub fn count(&self, case: Option<usize>, rule: u64) -> usize {
        self.0.get(&(case, rule)).copied().unwrap_or(0)
    }
}
