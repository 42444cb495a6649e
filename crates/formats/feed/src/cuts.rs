//! The settings and rules that Suricata needs on a feed with a cut.
//!
//! After a cut, the packets that close a TCP connection lie outside the window that Suricata knows. It would alert on them,
//! and keep the connection with its buffers until the time-out of an open one.

use std::ffi::{OsStr, OsString};
use std::path::Path;

const RULES_FILE: &str = "trawl-cuts.rules";
const SETTINGS_FILE: &str = "trawl-cuts.yaml";
/// Far above the ranges of the public rule sets.
const FIRST_SID: u32 = 4_200_000_000;
/// Suricata's default for `stream.reassembly.depth`, which Trawl keeps.
pub const STREAM_DEPTH_BYTES: u64 = 1 << 20;
/// The events of a segment that lies beyond the window, or acknowledges data there. An unexpected FIN raises one of the
/// first two.
const BEYOND_WINDOW: [&str; 13] = [
    "pkt_invalid_ack",
    "fin_out_of_window",
    "est_packet_out_of_window",
    "closewait_fin_out_of_window",
    "closewait_ack_out_of_window",
    "fin1_fin_wrong_seq",
    "fin1_ack_wrong_seq",
    "fin2_fin_wrong_seq",
    "fin2_ack_wrong_seq",
    "closing_ack_wrong_seq",
    "lastack_ack_wrong_seq",
    "timewait_ack_wrong_seq",
    "pkt_bad_window_update",
];

/// The cuts of a feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cuts {
    pub cut_off_bytes: Option<u64>,
    pub cut_encrypted: bool,
}

impl Cuts {
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }

    /// The size at which one direction counts as cut off. The rest of the cut-off is left to the other direction.
    fn one_way_bytes(self) -> Option<u64> {
        self.cut_off_bytes.map(|bytes| bytes / 8 * 7)
    }

    /// Each rule passes a closing packet of a cut connection: a segment beyond the window, or the reset of a download that
    /// was cut off. None matches a short plain connection.
    pub fn rules(self) -> Vec<String> {
        let mut cut_flows = Vec::new();
        if self.cut_encrypted {
            cut_flows.extend(["tls", "ssh"].map(|name| format!("app-layer-protocol:{name};")));
        }
        cut_flows.extend((self.cut_off_bytes).map(|bytes| format!("stream_size:either,>=,{};", bytes / 2)));
        let mut options = Vec::from_iter(
            (cut_flows.iter())
                .flat_map(|flow| BEYOND_WINDOW.map(|event| format!("stream-event:{event}; {flow}"))),
        );
        // A bypass frees the connection, but drops a record that is not written yet. That of a download is written at the
        // depth, while that of an upload waits for the answer, and so for the time-out.
        if let Some(bytes) = self.one_way_bytes() {
            let ends = BEYOND_WINDOW[..2]
                .iter()
                .map(|event| format!("stream-event:{event}"));
            // After a reset without ACK, Suricata takes 0 for the server's next number, and any connection looks long.
            let ends = ends.chain(["flags:RA+".into()]);
            options.extend(ends.map(|end| format!("{end}; stream_size:server,>=,{bytes}; bypass;")));
        }
        let rule = |(options, sid): (String, u32)| {
            format!("pass tcp any any -> any any (msg:\"Trawl: end of a cut flow\"; {options} sid:{sid};)\n")
        };
        options.into_iter().zip(FIRST_SID..).map(rule).collect()
    }

    /// The name and the text of each file that Suricata must find in this absolute directory. None without a cut.
    pub fn files(self, directory: &str) -> Vec<(&'static str, String)> {
        if self.is_empty() {
            return Vec::new();
        }
        // Not with --set, which a reload of the rules forgets. Suricata takes only one -s, and that may be the user's.
        let rules = format!("{directory}/{RULES_FILE}").replace('\'', "''");
        let mut settings = vec![format!("%YAML 1.1\n---\nrule-files.9999: '{rules}'\n")];
        if self.cut_encrypted {
            settings.extend(
                ["tls", "ssh"]
                    .map(|name| format!("app-layer.protocols.{name}.encryption-handling: bypass\n")),
            );
        }
        let depth = self.one_way_bytes().filter(|bytes| *bytes < STREAM_DEPTH_BYTES);
        settings.extend(depth.map(|bytes| format!("stream.reassembly.depth: {bytes}\n")));
        vec![
            (RULES_FILE, self.rules().concat()),
            (SETTINGS_FILE, settings.concat()),
        ]
    }

    /// The argument with which Suricata reads those files.
    pub fn argument(self, directory: &str) -> Option<String> {
        (!self.is_empty()).then(|| format!("--include={directory}/{SETTINGS_FILE}"))
    }
}

/// Whether a command line starts Suricata itself.
pub fn is_suricata(command: &[OsString]) -> bool {
    let name = command.first().and_then(|program| Path::new(program).file_name());
    name.and_then(OsStr::to_str)
        .is_some_and(|name| name.starts_with("suricata"))
}

/// Whether it is a Suricata that loads the rules of the cuts. With `-S`, it loads only one file.
pub fn loads_cut_rules(command: &[OsString]) -> bool {
    is_suricata(command)
        && !command
            .iter()
            .any(|word| word.as_encoded_bytes().starts_with(b"-S"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn depth_is_lowered_only_below_a_small_cut_off() {
        let cuts = |cut_off_bytes| Cuts {
            cut_off_bytes,
            cut_encrypted: false,
        };
        assert!(cuts(Some(64 << 10)).files("/a")[1].1.ends_with("depth: 57344\n"));
        assert!(
            cuts(Some(2 << 20)).files("/a'b")[1]
                .1
                .ends_with(" '/a''b/trawl-cuts.rules'\n")
        );
        assert!(cuts(None).files("/a").is_empty() && cuts(None).argument("/a").is_none());
    }

    #[test]
    fn only_suricata_without_an_exclusive_file_loads_the_rules() {
        let loads = |line: &str| loads_cut_rules(&Vec::from_iter(line.split(' ').map(OsString::from)));
        assert!(loads("/usr/bin/suricata -s a.rules"));
        assert!(!loads("suricata -S a.rules") && !loads("tshark -w suricata"));
    }
}
