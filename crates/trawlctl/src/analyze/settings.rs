//! The files and arguments that make Suricata treat a capture as a sensor treats a link, but without its limits.

use std::path::Path;
use std::{fs, io};

use serde_json::json;
use trawl_analyzer::replay::settings::{OVERRIDES, WHOLE_STREAMS};
use trawl_analyzer::settings::{self, MemoryCaps, YAML_HEADER};
use trawl_events::{category, references};

use super::networks::Networks;
use super::rules::RuleFile;
use super::suricata::Configuration;
use super::unreadable;
use trawl_client::Failure;

/// A sensor derives these from the resources of its tap.
const CAPS: MemoryCaps = MemoryCaps {
    flow_mib: 512,
    stream_mib: 512,
    reassembly_mib: 1024,
    http_mib: 1024,
    defrag_mib: 128,
    flow_buckets: 262_144,
};
/// Read before `--config`, which may name other files.
const DEFAULTS: &str = "\
classification-file: classification.config
reference-config-file: reference.config
threshold-file: threshold.config
";
/// Alerts carry no packet, because eve.json has a name and so outlives a SIGKILL.
/// Suricata logs the anomalies of HTTP only beside a log of its requests.
const ALERT_LOG: &str = "\
outputs:
  - eve-log:
      enabled: yes
      filename: eve.json
      community-id: true
      types: [{alert: {metadata: {rule: {raw: yes}}}}, stats, {anomaly: {types: {applayer: yes}}}]
  - eve-log: {enabled: yes, filename: /dev/null, types: [http]}
";
/// For searches. The packet of an alert gives the digest by which a transcript finds that packet.
const PROTOCOL_LOGS: &str = "\
outputs:
  - eve-log:
      enabled: yes
      filename: eve.json
      community-id: true
      types: [{alert: {packet: yes, metadata: {rule: {raw: yes}}}}, stats, {anomaly: {types: {applayer: yes}}},
        flow, dns, {http: {extended: yes}}, http2, {tls: {extended: yes, ja4: on}}, quic, ssh, smtp, ftp, smb, krb5, rdp,
        {dhcp: {extended: yes}}, {files: {force-hash: [md5, sha1, sha256]}}]
";
pub const EVE: &str = "eve.json";
pub const FILE_ARGUMENTS: [&str; 6] = ["-c", "./suricata.yaml", "--include", "./analyze.yaml", "-l", "."];

pub struct Settings<'a> {
    pub rules: &'a [RuleFile],
    pub networks: &'a Networks,
    /// Present when the rules are those of this machine.
    pub machine: Option<&'a Configuration>,
    /// The text of `--config`.
    pub site: Option<&'a str>,
    /// Whether connections, lookups, requests and files are logged beside the alerts.
    pub logs_protocols: bool,
}

impl Settings<'_> {
    /// Writes the files into Suricata's working directory.
    pub fn write(&self, directory: &Path) -> io::Result<()> {
        // First, so that none replaces a file of the settings.
        for (file, name) in self
            .rules
            .iter()
            .filter(|file| file.copy.is_some())
            .flat_map(|file| &file.companions)
        {
            let copy = directory.join(name);
            copy.parent().map(fs::create_dir_all).transpose()?;
            fs::copy(file, copy)?;
        }
        for (name, text) in self.files() {
            fs::write(directory.join(name), text)?;
        }
        for file in self.rules {
            if let Some(copy) = &file.copy {
                fs::write(directory.join(&file.path), copy)?;
            }
        }
        Ok(())
    }

    /// The name and the text of each file of settings.
    pub fn files(&self) -> [(&'static str, String); 7] {
        let variables = self.machine.map(Configuration::variables).unwrap_or_default();
        [
            ("suricata.yaml", settings::suricata(1, CAPS, [])),
            (
                "rule-files.yaml",
                format!("{YAML_HEADER}{DEFAULTS}{WHOLE_STREAMS}{variables}"),
            ),
            (
                "site.yaml",
                self.site
                    .map_or_else(|| format!("{YAML_HEADER}{{}}\n"), String::from),
            ),
            ("analyze.yaml", self.overrides()),
            ("classification.config", category::configuration()),
            ("reference.config", references::configuration()),
            ("threshold.config", String::new()),
        ]
    }

    fn overrides(&self) -> String {
        let paths = Vec::from_iter(self.rules.iter().map(|file| &file.path));
        let outputs = if self.logs_protocols {
            PROTOCOL_LOGS
        } else {
            ALERT_LOG
        };
        let mut text = format!("{YAML_HEADER}{outputs}{OVERRIDES}rule-files: {}\n", json!(paths));
        // Suricata looks there for the scripts and lists of hashes that rules name.
        let directory = paths
            .iter()
            .find(|path| path.is_absolute())
            .and_then(|path| path.parent());
        text += &format!(
            "default-rule-path: {}\n",
            json!(directory.unwrap_or(Path::new(".")))
        );
        // Without variables it is an empty mapping, which cannot follow other keys.
        text + self.networks.variables.trim_start_matches("{}")
    }
}

pub fn read_site(path: &Path) -> Result<String, Failure> {
    let text = fs::read_to_string(path).map_err(|error| unreadable(path.display(), error))?;
    match text.contains("%YAML 1.1") {
        true => Ok(text),
        false => Err(unreadable(
            path.display(),
            "it must begin with the lines %YAML 1.1 and ---",
        )),
    }
}
