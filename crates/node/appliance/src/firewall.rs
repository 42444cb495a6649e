//! Opens the ports of `trawl.json`, and reports on the firewall.
//!
//! NixOS rebuilds its own chains at each reload. The ports therefore have a chain that NixOS never flushes, to which
//! `nixos-modules/firewall.nix` adds the jump.

use std::ffi::OsStr;
use std::path::Path;

use anyhow::Result;

use crate::configuration::ports::{PortList, PortRange};
use crate::notes::{self, FIREWALL, Outcome};
use crate::settings::Settings;
use crate::{applied, files};

const CHAIN: &str = "trawl-ports";
/// NixOS has this unit only while its firewall is enabled and uses iptables.
const UNIT: &str = "/etc/systemd/system/firewall.service";

/// The console has no right to read the rules, so it relies on the unit and on the note of [`open_ports`].
pub struct FirewallState {
    /// The `ActiveState` of firewall.service.
    pub unit: Result<String, String>,
    pub ports: Option<Outcome>,
}

/// A failure goes to the status, and does not stop the boot.
pub fn open_ports(settings: &Settings, list: &PortList) {
    if Path::new(UNIT).exists() {
        let opened = Vec::from_iter(list.ranges.iter().map(ToString::to_string)).join(" ");
        let outcome = load(settings, &rules(&list.ranges)).map(|()| opened);
        notes::put(FIREWALL, &outcome.map_err(|error| format!("{error:#}")));
    }
}

fn load(settings: &Settings, rules: &str) -> Result<()> {
    let path = Path::new(applied::DIRECTORY).join("ports.rules");
    files::write(&path, 0o600, rules.as_bytes())?;
    for program in ["iptables-restore", "ip6tables-restore"] {
        settings.run(
            program,
            [OsStr::new("--wait"), OsStr::new("--noflush"), path.as_os_str()],
        )?;
    }
    Ok(())
}

/// The input of iptables-restore, which creates or replaces the chain.
fn rules(ranges: &[PortRange]) -> String {
    let rule =
        |PortRange {
             protocol,
             first,
             last,
         }: &PortRange| { format!("-A {CHAIN} -p {protocol} --dport {first}:{last} -j ACCEPT\n") };
    format!(
        "*filter\n:{CHAIN} -\n{}COMMIT\n",
        String::from_iter(ranges.iter().map(rule))
    )
}

/// `None` on a system that was built without the iptables firewall of NixOS.
pub fn observe(settings: &Settings) -> Option<FirewallState> {
    Path::new(UNIT).exists().then(|| FirewallState {
        unit: settings
            .run(
                "systemctl",
                ["show", "--value", "--property=ActiveState", "firewall"],
            )
            .map(|state| state.trim().into())
            .map_err(|error| error.to_string()),
        ports: notes::get(FIREWALL),
    })
}

/// The line of the status.
pub fn check(state: Option<&FirewallState>, list: &PortList) -> Option<Outcome> {
    let Some(state) = state else {
        let is_set = !list.ranges.is_empty() || !list.problems.is_empty();
        return is_set.then(|| Err("this system was built without the iptables firewall, so trawl.json opens no port; remove the field firewall".into()));
    };
    Some(match (state.unit.as_deref(), &state.ports) {
        (Err(error), _) => Err(format!("unknown whether it is running ({error})")),
        (Ok(unit), _) if !["active", "reloading"].contains(&unit) => Err(format!(
            "not running ({unit}), so all ports are open; see journalctl -u firewall, and run systemctl restart firewall"
        )),
        _ if !list.problems.is_empty() => Err(format!(
            "these items open no port; correct trawl.json, and reboot\n{}",
            list.problems.join("\n")
        )),
        _ if list.ranges.is_empty() => Ok("running".into()),
        (_, Some(Ok(opened))) => Ok(format!("running; trawl.json opens {opened}")),
        (_, Some(Err(error))) => Err(format!(
            "the ports of trawl.json were not opened ({error}); reboot to retry"
        )),
        (_, None) => {
            Err("the ports of trawl.json were not opened; see journalctl -u trawl-first-boot".into())
        }
    })
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;

    /// `dev/nix-check firewall` sends packets through the same file.
    #[test]
    fn valid_items_become_rules_despite_a_wrong_one() {
        let list =
            PortList::deserialize(json!({"tcpPorts": [9100, "ssh"], "udpPorts": ["51820-51821"]})).unwrap();
        assert_eq!(rules(&list.ranges), include_str!("../tests/data/ports.rules"));
    }

    #[test]
    fn status_names_a_stopped_firewall_and_unopened_ports() {
        let list = |items: Value| PortList::deserialize(json!({"tcpPorts": items})).unwrap();
        let line = |unit: Result<&str, &str>, ports, items| {
            let unit = unit.map(String::from).map_err(String::from);
            check(Some(&FirewallState { unit, ports }), &list(items)).unwrap()
        };
        let (active, opened) = (Ok("active"), || Some(Ok("80/tcp".into())));
        assert_eq!(line(active, None, json!([])).unwrap(), "running");
        assert_eq!(
            line(active, opened(), json!([80])).unwrap(),
            "running; trawl.json opens 80/tcp"
        );
        assert_eq!(check(None, &PortList::default()), None);
        for (outcome, words) in [
            (line(Ok("failed"), opened(), json!([80])), "not running (failed)"),
            (line(Err("no bus"), None, json!([])), "unknown whether"),
            (line(active, opened(), json!([80, 0])), "firewall.tcpPorts[1]"),
            (line(active, None, json!([80])), "not opened;"),
            (
                line(active, Some(Err("why".into())), json!([80])),
                "not opened (why)",
            ),
            (check(None, &list(json!([80]))).unwrap(), "opens no port"),
        ] {
            assert!(outcome.unwrap_err().contains(words), "{words}");
        }
    }
}
