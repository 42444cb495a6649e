//! Applies `trawl.json`. All results are in `/run`, so each boot begins from the file alone.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde_json::json;

use crate::configuration::{self, Configuration, Management, Mode, is_mac_address};
use crate::settings::Settings;

/// Only root can enter it.
const DIRECTORY: &str = "/run/trawl-node";
/// Its name sorts before that of the mirror interfaces, whose pattern may match too.
const NETWORK: &str = "/run/systemd/network/10-trawl-management.network";

pub fn run(settings: &Settings) -> anyhow::Result<()> {
    let credential = std::env::var_os("CREDENTIALS_DIRECTORY")
        .map(|directory| PathBuf::from(directory).join("trawl.config"));
    let source = credential
        .as_ref()
        .filter(|path| path.exists())
        .unwrap_or(&settings.file);
    let bytes = configuration::read(source).with_context(|| source.display().to_string())?;
    write(&copy_path(), 0o600, &bytes)?;
    let configuration =
        Configuration::parse(&bytes, settings.mode).map_err(|problems| anyhow!(problems.join("; ")))?;

    write(
        Path::new(NETWORK),
        0o644,
        network(&configuration.management).as_bytes(),
    )?;
    for (name, text) in [
        ("authorized_keys", configuration.ssh_keys.join("\n")),
        ("k3s.yaml", k3s(&configuration, settings.mode)),
        ("management", configuration.management.interface.clone()),
        ("public-name", configuration.public_name().into()),
    ] {
        write(&Path::new(DIRECTORY).join(name), 0o600, text.as_bytes())?;
    }
    rustix::system::sethostname(configuration.name.as_bytes()).context("cannot set the host name")
}

/// The file that this boot has read; `None` if there was none.
pub fn applied(settings: &Settings) -> Option<Result<Configuration, Vec<String>>> {
    match configuration::read(&copy_path()) {
        Ok(bytes) => Some(Configuration::parse(&bytes, settings.mode)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => Some(Err(vec![format!(
            "cannot read {}: {error}",
            copy_path().display()
        )])),
    }
}

fn copy_path() -> PathBuf {
    Path::new(DIRECTORY).join("trawl.json")
}

fn write(path: &Path, mode: u32, bytes: &[u8]) -> anyhow::Result<()> {
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(mode)
            .open(path)?
            .write_all(bytes)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

fn network(management: &Management) -> String {
    let Management {
        interface,
        address,
        gateway,
        dns,
        ntp,
    } = management;
    let key = if is_mac_address(interface) {
        "PermanentMACAddress"
    } else {
        "Name"
    };
    let mut lines = vec!["[Match]".into(), format!("{key}={interface}"), "[Network]".into()];
    lines.extend(dns.iter().map(|server| format!("DNS={server}")));
    lines.extend(ntp.iter().map(|server| format!("NTP={server}")));
    lines.push(match address.as_ref().zip(*gateway) {
        Some((address, gateway)) => format!("Address={address}\nGateway={gateway}\n"),
        // The default identifier follows the machine ID, which some firmware does not keep.
        None => "DHCP=yes\n[DHCPv4]\nClientIdentifier=mac\nUseHostname=no\n".into(),
    });
    lines.join("\n")
}

/// JSON is YAML too.
fn k3s(configuration: &Configuration, mode: Option<Mode>) -> String {
    let mut file = json!({"node-name": configuration.name});
    for (key, value) in [("server", &configuration.server), ("token", &configuration.token)] {
        if let Some(value) = value {
            file[key] = json!(value);
        }
    }
    if mode == Some(Mode::Embedded) {
        file["tls-san"] = json!([configuration.public_name()]);
    }
    file.to_string()
}

#[cfg(test)]
mod stored;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::tests::joining;

    #[test]
    fn management_interface_is_matched_by_name_or_mac_address() {
        let by_name = network(&joining(&json!({})).management);
        assert!(by_name.starts_with("[Match]\nName=enp1s0\n[Network]\nDHCP=yes\n"));
        let management = json!({"interface": "02-00-00-00-00-AB", "address": "192.0.2.5/24", "gateway": "192.0.2.1", "dns": ["192.0.2.2"], "ntp": ["time.example"]});
        assert_eq!(
            network(&joining(&json!({"management": management})).management),
            "[Match]\nPermanentMACAddress=02:00:00:00:00:ab\n[Network]\nDNS=192.0.2.2\nNTP=time.example\nAddress=192.0.2.5/24\nGateway=192.0.2.1\n"
        );
    }

    #[test]
    fn only_a_control_plane_gets_a_name_for_its_certificate() {
        let mut configuration = joining(&json!({}));
        assert_eq!(
            k3s(&configuration, Some(Mode::Join)),
            r#"{"node-name":"sensor-1","server":"https://k3s.example:6443","token":"hunter2"}"#
        );
        (configuration.server, configuration.token) = (None, None);
        assert_eq!(
            k3s(&configuration, Some(Mode::Embedded)),
            r#"{"node-name":"sensor-1","tls-san":["sensor-1"]}"#
        );
    }
}
