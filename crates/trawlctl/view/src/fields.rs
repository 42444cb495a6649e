//! What is known of a capture file, in words: the same for the terminal and the browser.

use jiff::Timestamp;
use trawl_artifact::archive::{ArchivePart, Authentication, Unfollowed};
use trawl_artifact::event_comment::StatedEvent;
use trawl_artifact::join;
use trawl_artifact::manifest::{LossBalance, Manifest};
use trawl_artifact::shortfall::{Class, Scope, Shape, Shortfall};
use trawl_artifact::verify::timestamp;
use trawl_text::{clean, counted};

use crate::table::{bytes, duration_ns, or_dash};
use crate::tally::PacketComment;
use crate::{View, link};

/// Longest value, in bytes.
const MAX_VALUE: usize = 2048;
/// Longest text from the file that is shown, in bytes.
const MAX_TEXT: usize = 300;
/// Most joined events, and most gaps, that are listed.
const MAX_LISTED: usize = 20;
/// Prefix of the comments that Trawl writes.
const COMMENT_PREFIX: &str = "trawl ";

/// A name with one or more lines, which have no control characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub name: &'static str,
    pub values: Vec<String>,
}

impl View {
    /// Who requested the capture, why, where, and its window.
    pub fn request_fields(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        match self.manifest() {
            Some(manifest) => with_manifest(&mut fields, self, manifest),
            None => without_manifest(&mut fields, self),
        }
        fields
    }

    /// Size and hash of the file, and whether it matches its manifest.
    pub fn file_fields(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        file(&mut fields, self);
        fields
    }

    /// What the sensor and the switch lost.
    pub fn loss_fields(&self) -> Vec<Field> {
        let mut fields = Vec::new();
        losses(&mut fields, self);
        if let Some(annex) = &self.annex {
            let source = format!(
                "from the annex, which is not signed; PortMirror {}",
                annex.port_mirror
            );
            field(&mut fields, "Switch", annex.mirror_loss.to_string());
            field(&mut fields, "", source);
        }
        fields
    }

    /// Time of the packet that caused the event, otherwise of the event or the request; in nanoseconds since the epoch.
    pub fn trigger_ns(&self) -> Option<u64> {
        self.trigger_packet_ns().or_else(|| event_time_ns(self))
    }

    pub(crate) fn trigger_packet_ns(&self) -> Option<u64> {
        let mut comments = self.tally.comments.iter();
        comments
            .find(|comment| comment.text.starts_with(trawl_artifact::trigger_packet::COMMENT))?
            .time_ns
    }
}

/// Time of the event or of the request, in nanoseconds since the epoch.
pub fn event_time_ns(view: &View) -> Option<u64> {
    if is_requested_for_event(view) || view.manifest().is_some_and(|manifest| manifest.archive.is_some()) {
        return u64::try_from(stated_event_time(view)?.as_nanosecond()).ok();
    }
    let manifest = &view.claim.as_ref()?.manifest;
    let from = u64::try_from(manifest.requested_from.as_nanosecond()).ok()?;
    // The lead of an event lies before it, that of a request after it.
    let lead_ms = stated_event(view).map_or(0, |_| manifest.bounds.lead_ms);
    from.checked_add(
        manifest
            .bounds
            .pre_trigger_ms
            .checked_add(lead_ms)?
            .checked_mul(1_000_000)?,
    )
}

fn stated_event(view: &View) -> Option<StatedEvent<'_>> {
    StatedEvent::of_file(&view.measured.salvageable.comments)
}

/// The window of such a capture counts from the request, so the manifest does not give the time of the event.
fn is_requested_for_event(view: &View) -> bool {
    stated_event(view).is_some_and(|event| event.is_by_requester)
}

fn stated_event_time(view: &View) -> Option<Timestamp> {
    stated_event(view)?.time
}

/// When the other flows begin, if the file has only the event's flow before that.
pub fn other_flows_from(manifest: &Manifest) -> Option<Timestamp> {
    let bounds = manifest.bounds;
    let later_ms = bounds
        .pre_trigger_ms
        .saturating_add(bounds.lead_ms)
        .checked_sub(bounds.other_flows_pre_trigger_ms?)?;
    let from = manifest
        .requested_from
        .checked_add(std::time::Duration::from_millis(later_ms))
        .ok()?;
    (from > manifest.covered_from && manifest.archive.is_none()).then_some(from)
}

/// Adds a field with the first of `values`, unless there are none. `place` says where the others are.
fn list(fields: &mut Vec<Field>, name: &'static str, mut values: impl Iterator<Item = String>, place: &str) {
    for (index, value) in values.by_ref().take(MAX_LISTED).enumerate() {
        field(fields, if index == 0 { name } else { "" }, value);
    }
    if values.next().is_some() {
        field(fields, "", format!("and more, in {place}"));
    }
}

/// Adds a field; without a name, a line to the last one.
fn field(fields: &mut Vec<Field>, name: &'static str, value: impl AsRef<str>) {
    let value = clean(value.as_ref(), MAX_VALUE);
    match fields.last_mut() {
        Some(last) if name.is_empty() => last.values.push(value),
        _ => fields.push(Field {
            name,
            values: vec![value],
        }),
    }
}

fn with_manifest(fields: &mut Vec<Field>, view: &View, manifest: &Manifest) {
    let job = &manifest.job;
    field(
        fields,
        "Capture",
        format!("{}/{} (uid {})", job.namespace, job.name, job.uid),
    );
    field(fields, "Requester", or_dash(trawl_comment(view, "requester")));
    reasons(fields, view);
    // The manifest has only the first of several interfaces.
    let interface = view
        .measured
        .salvageable
        .interfaces
        .first()
        .and_then(|found| found.name.as_deref())
        .filter(|name| name.starts_with(&manifest.interface));
    let interface = clean(interface.unwrap_or(&manifest.interface), MAX_TEXT);
    field(
        fields,
        "Where",
        format!(
            "tap {}, node {}, interface {}, mode {}, stamps {}",
            manifest.tap.name, manifest.node, interface, manifest.mode, manifest.clock_source
        ),
    );
    field(fields, "Filter", filter(manifest));
    let excluded = manifest.never_record.iter();
    let excluded = excluded.map(|period| {
        format!(
            "from {:.0} until {:.0}: {}",
            period.from, period.until, period.filter
        )
    });
    list(fields, "Excluded", excluded, "the manifest");
    if let Some(archive) = manifest.archive {
        archived_window(fields, manifest, archive, view.unproved.is_empty());
        shortfalls(fields, manifest);
        list(
            fields,
            "Unproved",
            view.claim_warnings().into_iter(),
            "the warnings",
        );
        if let Some(context) = &manifest.context {
            field(fields, "Context", context.summary());
            context
                .shortfalls()
                .iter()
                .for_each(|shortfall| field(fields, "", shortfall));
        }
        return authentication(fields, archive);
    }
    field(
        fields,
        "Window",
        format!(
            "requested from {} on, until {} after the {} or {}",
            manifest.requested_from,
            duration_ns(manifest.bounds.duration_ms.saturating_mul(1_000_000)),
            if is_requested_for_event(view) {
                "request"
            } else {
                "trigger"
            },
            bytes(manifest.bounds.max_size_bytes)
        ),
    );
    if manifest.covers_nothing() {
        let nothing = "nothing is covered: the capture window ended before the start of the packet history";
        field(fields, "", nothing);
    } else {
        let end = format!("stopped by {}, {}", manifest.stop_reason, manifest.outcome);
        field(fields, "", format!("{}; {end}", covered(manifest)));
    }
    shortfalls(fields, manifest);
}

fn covered(manifest: &Manifest) -> String {
    let (from, until) = (manifest.flow_from(), manifest.covered_until());
    let length = duration_ns(u64::try_from(until.duration_since(from).as_nanos()).unwrap_or(0));
    let except = match manifest.shortfalls().iter().any(is_missing) {
        true => ", except what is missing below",
        false => "",
    };
    format!("covered from {from} until {until}, {length} in all{except}")
}

/// The window of a file from the archive is its flow's, and the times in the bounds mean nothing.
fn archived_window(fields: &mut Vec<Field>, manifest: &Manifest, archive: ArchivePart, is_credible: bool) {
    field(
        fields,
        "Window",
        format!(
            "the event's flow, exported from the archive at {:.0}; {}",
            manifest.ended_at, manifest.outcome
        ),
    );
    field(fields, "", covered(manifest));
    if is_credible && manifest.covered_until() == archive.until {
        if archive.flow_ended {
            field(fields, "", "the flow had ended by then");
        } else if archive.unfollowed == Some(Unfollowed::Idle) {
            field(
                fields,
                "",
                "the flow was idle by then, and was no longer followed",
            );
        }
    }
}

fn authentication(fields: &mut Vec<Field>, archive: ArchivePart) {
    let text = match archive.authentication {
        Some(Authentication::Authenticated) => "the flow is authenticated by the archive's key",
        Some(Authentication::NoKey) => "the archive had no key, so only checksums protected the flow",
        Some(Authentication::NotAuthenticated) | None => return,
    };
    field(fields, "Archive", text);
}

/// Whether the field `Missing` lists a shortfall. The others are in the fields `Context` and `Archive`.
fn is_missing(found: &Shortfall) -> bool {
    found.scope != Scope::Context && found.class() != Class::NotAuthenticated
}

/// Adds what the file lacks, with the exact period of each gap.
fn shortfalls(fields: &mut Vec<Field>, manifest: &Manifest) {
    if let Some(from) = other_flows_from(manifest) {
        field(
            fields,
            "",
            format!("before {from}, the file has only the event's flow"),
        );
    }
    let shortfalls = manifest.shortfalls();
    // The gaps come last, because only their number can exceed the list.
    let mut missing = Vec::from_iter(shortfalls.iter().filter(|found| is_missing(found)));
    missing.sort_by_key(|found| found.is_gap());
    let lines = missing
        .into_iter()
        .map(|found| match (&found.period, found.sentence()) {
            (Some(period), what) if found.is_gap() => {
                format!("from {:.3} until {:.3}: {what}", period.start, period.end)
            }
            (Some(period), what) if found.shape() == Shape::Opening => {
                format!("before {:.3}: {what}", period.end)
            }
            (_, what) => what,
        });
    list(fields, "Missing", lines, "the manifest");
    for sentence in shortfalls
        .filter(|found| found.class() == Class::NotAuthenticated)
        .sentences()
    {
        field(fields, "Archive", sentence);
    }
    if let Some(disk) = &manifest.disk {
        let from_disk = format!(
            "{} until {}; lost there {}",
            counted(disk.packets, "packet"),
            disk.until,
            disk.lost
        );
        field(fields, "From disk", from_disk);
    }
}

fn without_manifest(fields: &mut Vec<Field>, view: &View) {
    let file = &view.measured.salvageable;
    let job = trawl_comment(view, "CaptureJob");
    field(fields, "Capture", job.unwrap_or_else(|| "not in the file".into()));
    field(fields, "Requester", or_dash(trawl_comment(view, "requester")));
    reasons(fields, view);
    let names: Vec<String> = file
        .interfaces
        .iter()
        .map(|interface| or_dash(interface.name.clone()))
        .collect();
    let tap = trawl_comment(view, "NetworkTap").map_or(String::new(), |tap| format!("tap {tap}, "));
    let node = trawl_comment(view, "node").map_or(String::new(), |node| format!("node {node}, "));
    field(
        fields,
        "Where",
        format!(
            "{tap}{node}interface {}",
            or_dash(Some(names.join(", ")).filter(|n| !n.is_empty()))
        ),
    );
    field(
        fields,
        "Manifest",
        "none: the request is unknown, and nothing is compared",
    );
}

/// Comments of the file and of packets that name the reason of the capture.
fn reasons(fields: &mut Vec<Field>, view: &View) {
    let told = [
        "CaptureJob",
        "NetworkTap",
        "node",
        "requester",
        "verdict",
        "joined",
        "pods",
        // It has payload, which neither a summary nor a report shows.
        "match",
    ];
    let mut name = "Why";
    for comment in &view.measured.salvageable.comments {
        let ours = comment.strip_prefix(COMMENT_PREFIX);
        if ours.is_some_and(|ours| told.iter().any(|word| ours.starts_with(&format!("{word} ")))) {
            continue;
        }
        field(fields, name, clean(ours.unwrap_or(comment), MAX_TEXT));
        name = "";
    }
    for PacketComment {
        time_ns,
        text: comment,
    } in &view.tally.comments
    {
        let at = time_ns.and_then(timestamp);
        field(
            fields,
            name,
            format!("packet of {}: {}", or_dash(at), clean(comment, MAX_TEXT)),
        );
        name = "";
    }
    if !name.is_empty() {
        let words = match view.claim {
            Some(_) => "on request; no event",
            None => "not in the file",
        };
        field(fields, name, words);
    }
    if let Some(verdict) = view.verdict() {
        field(fields, "Verdict", verdict.to_string());
    }
    let comments = view.measured.salvageable.comments.iter();
    let pods = comments
        .clone()
        .filter_map(|text| Some(clean(text.strip_prefix("trawl pods ")?, MAX_TEXT)));
    list(fields, "Pods", pods, "the comments of the file");
    let joined = comments.filter_map(|text| Some(clean(text.strip_prefix(join::COMMENT_PREFIX)?, MAX_TEXT)));
    // Each rule comes once before any repeats, so that a scan does not hide a later alert.
    let mut rules = std::collections::HashSet::new();
    let (first, repeats): (Vec<_>, Vec<_>) =
        joined.partition(|text| rules.insert(text.split(" at ").next().map(String::from)));
    list(
        fields,
        "Joined",
        first.into_iter().chain(repeats),
        "the comments of the file",
    );
}

/// Value of `word` in the comments of Trawl.
fn trawl_comment(view: &View, word: &str) -> Option<String> {
    let comments = &view.measured.salvageable.comments;
    comments.iter().find_map(|comment| {
        let rest = comment
            .strip_prefix(COMMENT_PREFIX)?
            .strip_prefix(word)?
            .strip_prefix(' ')?;
        Some(clean(rest, MAX_TEXT))
    })
}

fn filter(manifest: &Manifest) -> String {
    let Some(filter) = &manifest.filter else {
        return "none: everything".into();
    };
    let Some(expansion) = &manifest.expansion else {
        return filter.clone();
    };
    let added = expansion.additions();
    match added.is_empty() {
        true => filter.clone(),
        false => format!("{filter} (and {})", added.join(", ")),
    }
}

fn file(fields: &mut Vec<Field>, view: &View) {
    let (count, measured) = (view.tally.count, &view.measured);
    let cut = match view.tally.cut {
        0 => String::new(),
        cut => format!(" ({cut} of them cut)"),
    };
    field(
        fields,
        "File",
        format!(
            "{}{cut}, {} on the wire; {} bytes ({}) in the file",
            counted(count.packets, "packet"),
            bytes(count.bytes),
            measured.size_bytes,
            bytes(measured.size_bytes)
        ),
    );
    field(fields, "SHA-256", &measured.sha256);
    if let Some(stored) = &view.compressed {
        let (format, size) = (stored.format, stored.size_bytes);
        field(
            fields,
            "Compressed",
            format!("{format}, {size} bytes; the size and hash above are of the content"),
        );
        field(fields, "", format!("SHA-256 as stored {}", stored.sha256));
    }
    let link_types = &view.tally.link_types;
    if link_types.of(link::ETHERNET) != link_types.total() {
        field(fields, "Link types", link_types.to_string());
    }
    if let Some(claim) = &view.claim {
        let agrees = match view.problems.is_empty() {
            true => "the file matches it",
            false => "THE FILE DIFFERS FROM IT",
        };
        let truncated = match claim.manifest.truncated {
            true => "; what was written was cut to its whole packets",
            false => "",
        };
        field(
            fields,
            "Manifest",
            format!(
                "{}: {agrees}{truncated}; {}",
                claim.path.display(),
                claim.signature
            ),
        );
    }
}

fn losses(fields: &mut Vec<Field>, view: &View) {
    let manifest = view.claim.as_ref().map(|claim| &claim.manifest);
    match manifest.map(|manifest| manifest.loss_balance.zip(manifest.lost_in_history())) {
        Some(Some((balance, lost))) => balanced(fields, &balance, lost),
        Some(None) => field(fields, "Losses", "not reported: the capture did not end normally"),
        None if view.statistics.is_empty() => field(fields, "Losses", "not in the file"),
        None => {
            for (number, words) in view.statistics.iter().enumerate() {
                let name = if number == 0 { "Losses" } else { "" };
                field(fields, name, clean(words.trim(), MAX_TEXT));
            }
        }
    }
}

fn balanced(fields: &mut Vec<Field>, b: &LossBalance, lost_in_history: u64) {
    let left_out = match b.lost_history - lost_in_history {
        0 => String::new(),
        packets => format!(" + left out on purpose {packets}"),
    };
    let measured = |count: Option<u64>| or_dash(count).replace('-', "not measured");
    let duplicates = b.duplicates.map(|n| format!(", duplicates dropped {n}"));
    field(
        fields,
        "Losses",
        format!(
            "seen {} = matched {} + filtered {} + lost in history {lost_in_history}{left_out}; written {}{}",
            b.seen,
            b.matched,
            b.filtered,
            b.written,
            duplicates.unwrap_or_default()
        ),
    );
    field(
        fields,
        "",
        format!(
            "lost before it was seen: receive ring {}, NIC {}; lost while writing {}",
            measured(b.lost_ring),
            measured(b.lost_nic),
            b.lost_writer
        ),
    );
    if b.lost_ring.is_none() || b.lost_nic.is_none() {
        field(
            fields,
            "",
            "not measured: nothing counts there, so packets may have been lost without a trace",
        );
    }
}

#[cfg(test)]
mod tests {
    use trawl_pcapng::write::{FileHeader, header};

    use super::*;

    fn with_comments(comments: &[&str]) -> View {
        let comments = &Vec::from_iter(comments.iter().map(ToString::to_string));
        let file = header(&FileHeader {
            comments,
            ..FileHeader::default()
        });
        View::read("f".into(), &file[..], None, |_| {}).unwrap()
    }

    #[test]
    fn capture_requested_for_an_alert_has_its_time() {
        let view = with_comments(&[
            "trawl trigger as stated by the requester",
            "trawl trigger SuricataAlert at 1970-01-01T00:00:07Z, seen at 1970-01-01T00:00:09Z",
        ]);
        assert_eq!(view.trigger_ns(), Some(7_000_000_000));
    }

    #[test]
    fn packets_that_the_history_left_out_are_not_lost() {
        let mut balance = trawl_fixtures::capture::manifest("ns", "x", "uid", &[])
            .loss_balance
            .unwrap();
        balance.lost_history = 9;
        for (lost, words) in [(2, "history 2 + left out on purpose 7;"), (9, "history 9;")] {
            let mut fields = Vec::new();
            balanced(&mut fields, &balance, lost);
            assert!(format!("{fields:?}").contains(words), "{fields:?}");
        }
    }

    #[test]
    fn joined_events_have_a_bounded_field() {
        let text = with_comments(&["trawl joined rule 7\x1b"; 30]).text(1, true);
        assert_eq!(text.matches("rule 7").count(), MAX_LISTED);
        assert!(text.contains("\nJoined") && text.contains("and more") && !text.contains('\x1b'));
    }

    #[test]
    fn joined_scan_hides_no_other_rule() {
        let mut comments = ["trawl joined rule 7 at noon"; 30];
        comments[29] = "trawl joined rule 8 at noon";
        assert!(with_comments(&comments).text(1, true).contains("rule 8"));
    }

    #[test]
    fn archived_flow_states_its_end_and_what_it_lacks() {
        let mut manifest = trawl_fixtures::capture::manifest("ns", "x", "uid", &[]);
        let at = |second| Timestamp::constant(second, 0);
        for (is_whole, from, cut_bytes) in [(true, 0, 0), (false, 2, 9)] {
            (manifest.requested_from, manifest.covered_from) = (at(0), at(from));
            manifest.archive = Some(ArchivePart {
                until: at(7),
                flow_ended: is_whole,
                cut_bytes,
                ..ArchivePart::default()
            });
            let mut fields = Vec::new();
            with_manifest(&mut fields, &with_comments(&[]), &manifest);
            let window = format!("{fields:?}");
            assert!(window.contains("until 1970-01-01T00:00:07Z"), "{window}");
            for words in ["first 2.0 s", "9 bytes were cut", "had not ended"] {
                assert_eq!(window.contains(words), !is_whole, "{window}");
            }
        }
    }
}
