//! Says which records the analyzers of the searched taps do not write.

use trawl_api::NetworkTap;
use trawl_events::details::ObservationType;

use super::{HIDDEN_URLS, SearchOutcome};
use crate::Platform;

pub(super) fn retains_eve_log(tap: &NetworkTap, name: &str) -> bool {
    let suricata = &tap.spec.analyzers.suricata;
    suricata.enabled
        && suricata
            .extra_logs
            .iter()
            .flatten()
            .any(|log| log == name || log == "*")
}

/// Why records may lack the hash, URL or JA4 that is searched for.
pub(super) fn missing_indicator(outcome: &SearchOutcome<'_>, taps: &[&NetworkTap]) -> Option<&'static str> {
    let filter = outcome.filter;
    let lacks = |log| {
        taps.iter()
            .any(|tap| !tap.spec.analyzers.zeek.enabled && !retains_eve_log(tap, log))
    };
    if !filter.ja4.is_empty() && taps.iter().any(|tap| !retains_eve_log(tap, "tls")) {
        Some("only alerts have a JA4 on a tap without tls in Suricata's extraLogs")
    } else if !filter.hashes.is_empty() && lacks("fileinfo") {
        Some("a tap without Zeek, and without fileinfo in Suricata's extraLogs, has no hashes of files")
    } else if !filter.urls.is_empty() && lacks("http") {
        Some("only alerts have a URL on a tap without Zeek, and without http in Suricata's extraLogs")
    } else if !filter.urls.is_empty() && outcome.is_empty {
        Some(HIDDEN_URLS)
    } else {
        None
    }
}

pub(super) fn missing_analyzer(outcome: &SearchOutcome<'_>, taps: &[&NetworkTap]) -> Option<String> {
    use ObservationType::{Certificate, Connection, Dns, File, Http, Notice, Signature, Tls};
    let analyzers = || taps.iter().map(|tap| &tap.spec.analyzers);
    let is_retained = |log| taps.iter().any(|tap| retains_eve_log(tap, log));
    outcome
        .filter
        .types
        .iter()
        .filter(|_| !taps.is_empty())
        .find_map(|type_| match type_ {
            Signature if !analyzers().any(|all| all.suricata.enabled) => {
                Some("no searched tap runs Suricata, which raises the alerts".into())
            }
            // On one machine, Suricata's flows are stored as connections.
            Connection if outcome.platform == Platform::Machine => None,
            Certificate | Notice if outcome.platform == Platform::Machine => Some(format!(
                "one machine stores no {type_} records, because only Zeek writes them"
            )),
            Connection | Dns | Http | Tls | Certificate | File | Notice
                if !analyzers().any(|all| all.zeek.enabled) =>
            {
                let cause = format!("no searched tap runs Zeek, which writes the {type_} records");
                match type_.eve_log() {
                    None => Some(cause),
                    Some(log) if !is_retained(log) => {
                        Some(format!("{cause}, or has {log} in Suricata's extraLogs"))
                    }
                    Some(_) => None,
                }
            }
            _ => None,
        })
}
