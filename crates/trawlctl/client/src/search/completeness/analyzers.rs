//! Says which records the analyzers of the searched taps do not write.

use kube::ResourceExt;
use trawl_api::{AnalyzerSelection, NetworkTap};
use trawl_coverage::find_missing_logs_note;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_text::shift;

use super::{HIDDEN_URLS, SAME_START, SearchOutcome, asks_about_times_before, targets};
use crate::Platform;

/// Whether the tap's Suricata writes records that a search for this type finds.
pub(super) fn suricata_writes(tap: &NetworkTap, type_: ObservationType) -> bool {
    use ObservationType::{Certificate, Connection, Notice};
    let analyzers = &tap.spec.analyzers;
    let is_named = |name| {
        let mut logs = analyzers.suricata.extra_logs.iter().flatten();
        logs.any(|log| log == name || log == "*")
    };
    analyzers.suricata.enabled
        && match (type_, type_.eve_log()) {
            // A flow that the tap names is a `log` record.
            (Connection, _) => analyzers.suricata_logs_protocols() && !is_named("flow"),
            (Certificate | Notice, _) => false,
            (_, Some(log)) => analyzers.suricata_logs_protocols() || is_named(log),
            (_, None) => true,
        }
}

/// Why records may lack the hash, URL or JA4 that is searched for.
pub(super) fn missing_indicator(outcome: &SearchOutcome<'_>, taps: &[&NetworkTap]) -> Option<&'static str> {
    use ObservationType::{File, Http, Tls};
    let filter = outcome.filter;
    let lacks = |type_| {
        taps.iter()
            .any(|tap| !tap.spec.analyzers.zeek.enabled && !suricata_writes(tap, type_))
    };
    if !filter.ja4.is_empty() && taps.iter().any(|tap| !suricata_writes(tap, Tls)) {
        Some(
            "only alerts of Suricata 8 have a JA4 on a tap whose Suricata logs no TLS; add tls to Suricata's extraLogs",
        )
    } else if !filter.hashes.is_empty() && lacks(File) {
        Some("a tap without Zeek has no hashes of files while Suricata's extraLogs is an empty list")
    } else if !filter.urls.is_empty() && lacks(Http) {
        Some("only alerts have a URL on a tap without Zeek while Suricata's extraLogs is an empty list")
    } else if !filter.urls.is_empty() && outcome.is_empty {
        Some(HIDDEN_URLS)
    } else {
        None
    }
}

pub(super) fn missing_analyzer(outcome: &SearchOutcome<'_>, taps: &[&NetworkTap]) -> Option<String> {
    use ObservationType::{Certificate, Connection, Dns, File, Http, Notice, Signature, Tls};
    let analyzers = || taps.iter().map(|tap| &tap.spec.analyzers);
    let mut types = outcome.filter.types.iter().filter(|_| !taps.is_empty());
    types.find_map(|type_| match type_ {
        _ if taps.iter().any(|tap| suricata_writes(tap, *type_)) => None,
        Signature => Some("no searched tap runs Suricata, which raises the alerts".into()),
        _ if analyzers().any(|all| all.zeek.enabled) => None,
        Certificate | Notice if outcome.platform == Platform::Machine => Some(format!(
            "one machine stores no {type_} records, because only Zeek writes them"
        )),
        Certificate | Notice => Some(format!(
            "no searched tap runs Zeek, which writes the {type_} records"
        )),
        Connection if analyzers().any(AnalyzerSelection::suricata_logs_protocols) => Some(
            "no searched tap runs Zeek, and Suricata's connections are log records while its extraLogs has flow or *"
                .into(),
        ),
        Connection | Dns | Http | Tls | File => Some(format!(
            "no searched tap runs Zeek, and Suricata writes no {type_} records while its extraLogs is an empty list"
        )),
        _ => None,
    })
}

fn wants_protocols(filter: &Filter) -> bool {
    use ObservationType::{Connection, Dns, File, Http, Tls};
    filter.rules.is_empty()
        && filter.severities.is_empty()
        && filter.messages.is_empty()
        && [Connection, Dns, File, Http, Tls]
            .into_iter()
            .any(|type_| filter.includes(type_))
}

/// The `outputs` of the tap's own configuration leave out some protocol records.
pub(super) fn missing_logs(outcome: &SearchOutcome<'_>, tap: &NetworkTap) -> Option<String> {
    let mut analyzers = targets(tap).flat_map(|target| &target.analyzers);
    let note = analyzers.find_map(|analyzer| find_missing_logs_note(analyzer.reason.as_deref()?))?;
    wants_protocols(outcome.filter).then(|| format!("Suricata of tap {}: {note}", tap.name_any()))
}

/// A tap may have had only alerts for a time: before its upgrade from 0.4.0, or with other settings.
pub(super) fn alerts_only(outcome: &SearchOutcome<'_>, tap: &NetworkTap) -> Option<String> {
    let (coverage, name) = (outcome.coverage, tap.name_any());
    let began = coverage.connections_since.as_ref()?.get(&name).copied();
    let end = began.unwrap_or(outcome.now);
    let is_late = shift(*coverage.taps_stored_since.get(&name)?, SAME_START) < end;
    let applies = outcome.platform.is_cluster() && suricata_writes(tap, ObservationType::Connection);
    (applies && wants_protocols(outcome.filter) && is_late && asks_about_times_before(outcome, end)).then(
        || {
            let before = began.map(|time| format!(" before {time:.0}")).unwrap_or_default();
            format!("tap {name} has stored no connection{before}, and may have only the alerts of that time")
        },
    )
}
