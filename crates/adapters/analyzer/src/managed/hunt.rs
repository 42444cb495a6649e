//! A second Suricata with the settings of the tap's own, which reads stored packets from a stream.

use std::fs::File;
use std::io::{self, BufReader};
use std::os::unix::net::UnixStream;

use trawl_config::pods::AnalyzerSpec;
use trawl_config::volumes::Volumes;
use trawl_content::CURRENT;
use trawl_supervisor::{ClientError, Pipe};
pub use trawl_supervisor::{Exit, PipeEnd};

use super::program::Program;
use super::{site, suricata};
use crate::replay::packets::HEADER_BYTES;
use crate::replay::rules::{self, Rule, Selection};
use crate::replay::settings::{ARGUMENTS, OVERRIDES, WHOLE_STREAMS};
use crate::settings::YAML_HEADER;

const SETTINGS_FILE: &str = "hunt.yaml";
/// Its log shares the pipe with the console, so that a storm fills no disk. Suricata logs the anomalies of HTTP only beside
/// a log of its requests. The site's datasets would write their state when this Suricata ends.
const SETTINGS: &str = "\
outputs:
  - eve-log:
      enabled: yes
      filename: /dev/stdout
      community-id: true
      types: [{alert: {packet: yes, metadata: {rule: {raw: yes}}}}, stats, {anomaly: {types: {applayer: yes}}}]
  - eve-log: {enabled: yes, filename: /dev/null, types: [http]}
datasets: {rules: {allow-write: false, allow-absolute-filenames: false}}
security.lua.allow-rules: false
threading.set-cpu-affinity: no
";
const MIN_MEMORY_BYTES: u64 = 256 << 20;
const MAX_MEMORY_BYTES: u64 = 2 << 30;

#[derive(Clone)]
pub struct SecondSuricata(Program);

impl SecondSuricata {
    pub fn new(spec: &AnalyzerSpec, volumes: &Volumes) -> Self {
        Self(Program::new(spec, volumes))
    }

    /// Half of what the tap's Suricata may use.
    pub fn max_memory_bytes(&self) -> u64 {
        (self.0.spec.memory_bytes / 2).clamp(MIN_MEMORY_BYTES, MAX_MEMORY_BYTES)
    }

    /// The threads of the tap's Suricata, which are its limit of CPUs.
    pub fn live_threads(&self) -> u32 {
        self.0.spec.threads
    }

    /// Whether the settings of the tap let new rules look back. Blocks.
    pub fn hunts_new_rules(&self) -> bool {
        let settings = site::settings_in(&self.0.config.join(CURRENT));
        settings.is_ok_and(|settings| settings.hunt_new_rules != Some(false))
    }

    /// Passes on each rule of the tap, with the name of its file. Blocks.
    ///
    /// # Errors
    /// The content cannot be read.
    pub fn each_rule(&self, mut take: impl FnMut(&str, Rule)) -> io::Result<()> {
        let content = self.0.config.join(CURRENT);
        for name in trawl_content::rules::files(&content)? {
            if name != trawl_content::rules::DROPPED_FILE {
                rules::each(BufReader::new(File::open(content.join(&name))?), |rule| {
                    take(&name, rule);
                })?;
            }
        }
        Ok(())
    }

    /// Returns a blocking connection, which takes pcapng. It returns Suricata's log and console, and then a [`PipeEnd`].
    ///
    /// # Errors
    /// The supervisor does not start it.
    pub async fn start(&self, rules: &Selection, uses_thresholds: bool) -> Result<UnixStream, ClientError> {
        let mut arguments = suricata::check_paths(&self.0.mounted(CURRENT));
        let own = [
            "--include",
            // Suricata resolves a relative one in the directory of its configuration.
            &format!("/proc/self/cwd/{SETTINGS_FILE}"),
            "-S",
            &format!("./{}", rules::FILE),
        ];
        arguments.extend(own.into_iter().chain(ARGUMENTS).map(String::from));
        // A notice could land within a line of the log.
        arguments.push("--set=logging.default-log-level=warning".into());
        if !uses_thresholds {
            arguments.retain(|argument| !argument.starts_with("--set=threshold-file="));
            arguments.push("--set=threshold-file=/dev/null".into());
        }
        let max_memory_bytes = self.max_memory_bytes();
        let caps = [
            ("flow.memcap", 10),
            ("stream.memcap", 10),
            ("stream.reassembly.memcap", 3),
            ("app-layer.protocols.http.memcap", 10),
        ];
        let caps = String::from_iter(caps.map(|(key, part)| format!("{key}: {}\n", max_memory_bytes / part)));
        let settings = format!("{YAML_HEADER}{SETTINGS}{WHOLE_STREAMS}{OVERRIDES}{caps}");
        let pipe = Pipe {
            command: self.0.command(arguments),
            files: vec![
                (SETTINGS_FILE.into(), settings),
                (rules::FILE.into(), rules.text()),
            ],
            max_memory_bytes,
            // Suricata 8.0.0 to 8.0.5 lose what they have read from a pipe together with the header.
            head_bytes: HEADER_BYTES,
        };
        self.0.supervisor.pipe(pipe).await
    }
}
