//! The rows of a timeline, each with what is kept of its packets, for the command line and the pages.

#[cfg(test)]
mod tests;

use std::net::IpAddr;

use jiff::Timestamp;
use kube::ResourceExt;
use trawl_events::Observation;
use trawl_events::details::Details;
use trawl_search::Filter;
use trawl_search::answer::{Archived, Context, HostPeriod, PacketIndex};
use trawl_search::join;
use trawl_search::timeline::{self, Entry, HostTimeline, REACH, archived_copy, context_middle};
use trawl_view::table::or_dash;

use super::describe::{summary, visible};
use super::layout::Table;
use super::packets::{Judgement, PacketJudge, Presence, archive};
use super::{Client, print};
use crate::Failure;
use crate::capture::for_record::{self, Reach};

/// The timeline of a host around one record, or around a time.
pub struct RecordTimeline<'a> {
    pub record: Option<&'a Observation>,
    pub answer: HostTimeline,
    /// The row of the record, if that is of the host and no entry begins with it.
    own: Option<Entry>,
}

pub struct Row<'a> {
    pub entry: &'a Entry,
    /// The first record of the entry.
    pub record: &'a Observation,
    pub is_own: bool,
    pub packets: Judgement,
    /// The alert whose export with its context is the best source of the flow.
    pub alert: Option<&'a Observation>,
}

impl<'a> RecordTimeline<'a> {
    /// `address` is either end of the record's flow. `None` for a record without a flow.
    pub async fn fetch(
        client: &Client<'_>,
        context: &'a Context,
        address: Option<IpAddr>,
    ) -> Result<Option<Self>, Failure> {
        let Some(address) = address.or_else(|| timeline::hosts_of(&context.observation).first().copied())
        else {
            return Ok(None);
        };
        let record = &context.observation;
        let alert = archived_copy(record, &context.packets).and_then(|_| record.id.parse().ok());
        let timeline = client.timeline(address, record.event_time, alert).await?;
        Ok(Some(Self::new(context, timeline)))
    }

    pub fn new(context: &'a Context, mut timeline: HostTimeline) -> Self {
        // The packets of the record come from its context, so damage there also limits the timeline.
        for damage in &context.coverage.damage {
            if !timeline.coverage.damage.contains(damage) {
                timeline.coverage.damage.push(damage.clone());
            }
        }
        for (id, mut stored) in context.packets.clone() {
            // Only the timeline has the periods of a context, but it may lack the rest.
            let described = timeline.packets.remove(&id).and_then(|known| known.archive);
            if let Some(copy) = described {
                stored.add_context_of(copy);
            }
            timeline.packets.insert(id, stored);
        }
        let record = &context.observation;
        let is_shown = timeline
            .entries
            .iter()
            .any(|entry| entry.observation.id == record.id);
        let is_of_host = hosts(record).is_some_and(|hosts| hosts.contains(&timeline.address));
        Self {
            record: Some(record),
            own: (is_of_host && !is_shown).then(|| Entry::of(record.clone())),
            answer: timeline,
        }
    }

    pub async fn of_host(client: &Client<'_>, address: IpAddr, time: Timestamp) -> Result<Self, Failure> {
        Ok(Self {
            record: None,
            answer: client.timeline(address, time, None).await?,
            own: None,
        })
    }

    pub fn packets(&self) -> &PacketIndex {
        &self.answer.packets
    }

    /// What the warnings about the timeline concern.
    pub fn scope(&self) -> Filter {
        Filter {
            since: Some(self.answer.since),
            until: Some(self.answer.until),
            addresses: vec![self.answer.address.into()],
            ..Filter::default()
        }
    }

    /// Whether an export of the record can have other flows of its hosts.
    pub fn has_context(&self) -> bool {
        self.record
            .and_then(|record| archived_copy(record, self.packets()))
            .is_some_and(has_context)
    }

    /// `judge` has the index of [`Self::packets`].
    pub fn rows(&self, judge: &PacketJudge<'_>) -> Vec<Row<'_>> {
        let records = self.answer.entries.iter().map(|entry| &entry.observation);
        let alerts = self.record.into_iter().chain(records).filter_map(|alert| {
            let copy = archived_copy(alert, self.packets()).filter(|copy| has_context(copy))?;
            let found = archive::judge(alert, self.packets().get(&alert.id)?, judge.taps, judge.now);
            (found.presence <= Presence::Partial).then_some((alert, copy))
        });
        let alerts = Vec::from_iter(alerts);
        let mut entries = Vec::from_iter(&self.answer.entries);
        if let Some(own) = &self.own {
            entries.insert(
                entries.partition_point(|entry| entry.observation.event_time <= own.last),
                own,
            );
        }
        entries
            .into_iter()
            .map(|entry| self.row(entry, &alerts, judge))
            .collect()
    }

    /// `alerts` are those that the archive still has with a context.
    fn row<'r>(
        &'r self,
        entry: &'r Entry,
        alerts: &[(&'r Observation, &Archived)],
        judge: &PacketJudge<'_>,
    ) -> Row<'r> {
        let record = &entry.observation;
        let is_own = self.record.is_some_and(|own| own.id == record.id);
        // The file of another alert has neither the whole flow nor what matched.
        let own_alert = alerts
            .iter()
            .map(|(alert, _)| *alert)
            .find(|alert| alert.id == record.id);
        let own = judge.judge(record).map(|found| (found, own_alert));
        let in_contexts = alerts
            .iter()
            .filter_map(|(alert, copy)| Some((in_context(record, alert, copy)?, Some(*alert))));
        let history = (in_history(record, judge), None);
        // Of equal sources the first wins, and one export of a context serves many rows.
        let (packets, alert) = (own.into_iter().chain(in_contexts))
            .min_by_key(|(found, _)| found.presence)
            .filter(|(found, _)| found.presence <= history.0.presence)
            .unwrap_or(history);
        Row {
            entry,
            record,
            is_own,
            packets,
            alert,
        }
    }

    /// What the timeline leaves out or does not know, each as a part of a sentence.
    pub fn limits(&self) -> Vec<String> {
        let HostTimeline {
            since,
            until,
            shortened,
            omitted,
            lacks_names,
            ..
        } = &self.answer;
        let limits = [
            shortened.then(|| format!("the host has too many records, so the timeline covers only {} s", until.duration_since(*since).as_secs())),
            (*omitted > 0).then(|| format!("{omitted} records are left out of the timeline; it prefers what is new, rare and near in time")),
            lacks_names.then(|| "addresses may lack names, because the search for those was cut or has failed".into()),
        ];
        limits.into_iter().flatten().collect()
    }

    /// What "new" means in this timeline.
    pub fn novelty(&self) -> String {
        match self.answer.compared_since {
            Some(since) => format!("A name or a peer is new if the host has no earlier record with it since {since:.0}."),
            None => "It is unknown which names and peers are new: there are no earlier records, or their search was too slow.".into(),
        }
    }

    /// `width` is that of a terminal.
    pub fn text(&self, judge: &PacketJudge<'_>, width: Option<usize>) -> String {
        let rows = self.rows(judge).into_iter().map(|row| {
            let [time, id, _, type_, flow, _] = print::row(row.record);
            let new = row.novelties().join(",");
            let summary = [
                row.entry.sweep.map(|sweep| format!("{sweep}; the first:")),
                Some(summary(row.record)),
                row.file_hash().map(|hash| visible(&format!("sha256 {hash}"))),
            ];
            let summary = Vec::from_iter(summary.into_iter().flatten()).join(" ");
            let new = or_dash((!new.is_empty()).then_some(new));
            vec![
                time,
                id,
                type_,
                flow,
                row.entry.count.to_string(),
                new,
                row.packets.presence.to_string(),
                summary,
            ]
        });
        let HostTimeline { address, since, .. } = &self.answer;
        let until = self.answer.elapsed_until(judge.now);
        let columns = &["TIME", "ID", "TYPE", "FLOW", "COUNT", "NEW", "PACKETS", "SUMMARY"];
        let table = Table::new(columns, width).lines(rows.collect()).join("\n");
        let names = self
            .answer
            .names
            .keys()
            .filter_map(|address| Some(vec![address.to_string(), self.names_of(*address)?]));
        let names = Table::new(&["ADDRESS", "OBSERVED NAMES"], width)
            .lines(names.collect())
            .join("\n");
        let text = format!(
            "Host {address} from {since:.0} to {until:.0}\n{}\n\n{table}\n\n{names}",
            self.novelty()
        );
        text.trim_end().into()
    }

    /// Such as `a.example (DNS, TLS), desk (DHCP)`.
    pub fn names_of(&self, address: IpAddr) -> Option<String> {
        let names = self.answer.names.get(&address)?.iter().map(|observed| {
            let sources = Vec::from_iter(observed.seen_in.iter().map(|source| source.as_str()));
            format!("{} ({})", observed.name.as_str(), sources.join(", "))
        });
        Some(visible(&Vec::from_iter(names).join(", ")))
    }
}

impl Row<'_> {
    /// What is new for the host.
    pub fn novelties(&self) -> Vec<&'static str> {
        let all = [(self.entry.new_name, "name"), (self.entry.new_peer, "peer")];
        all.into_iter()
            .filter_map(|(is_new, what)| is_new.then_some(what))
            .collect()
    }

    pub fn file_hash(&self) -> Option<&str> {
        match &self.record.details {
            Details::File(file) => Some(file.sha256.as_ref()?.as_str()),
            _ => None,
        }
    }
}

fn hosts(record: &Observation) -> Option<[IpAddr; 2]> {
    record
        .flow
        .as_ref()
        .map(|flow| [flow.source.ip.get(), flow.destination.ip.get()])
}

/// Without a stored context, the flow history may still have one.
fn has_context(copy: &Archived) -> bool {
    copy.has_context
        || copy
            .context_periods
            .as_ref()
            .is_some_and(|periods| !periods.is_empty())
}

/// What the context of an alert has of the flow of a record. `None` if it is known to have nothing.
fn in_context(record: &Observation, alert: &Observation, copy: &Archived) -> Option<Judgement> {
    let (ends, hosts, time) = (hosts(record)?, hosts(alert)?, join::lifetime(record).first);
    let is_near = ends.iter().any(|end| hosts.contains(end))
        && (&record.tap, &record.target.node) == (&alert.tap, &alert.target.node)
        && time.duration_since(context_middle(alert)).abs() <= REACH;
    let has_flow =
        |period: &HostPeriod| ends.contains(&period.host) && (period.since..period.until).contains(&time);
    let is_complete = copy
        .context_periods
        .as_ref()
        .map(|periods| periods.iter().any(has_flow));
    let (presence, what) = match (is_complete, copy.has_context) {
        (Some(true), true) => (Presence::Context, "keeps the flow, without its bulk"),
        (Some(true), false) => (
            Presence::History,
            "has the flow without its bulk, but only while the flow history reaches it",
        ),
        // In such a gap, a server still keeps some of the flows that it begins.
        (Some(false), true) => (
            Presence::MaybeGone,
            "lacks flows of that time, and probably this one",
        ),
        (None, true) => (
            Presence::Unknown,
            "may have the flow, but its sensor has not confirmed that",
        ),
        (_, false) => return None,
    };
    is_near.then(|| presence.because(format!("the context of the alert {} {what}", alert.id)))
}

fn in_history(record: &Observation, judge: &PacketJudge<'_>) -> Judgement {
    if let Some(files) = judge.files {
        return files.judge(record);
    }
    let tap = judge
        .taps
        .into_iter()
        .flatten()
        .find(|tap| tap.name_any() == record.tap.name.as_str());
    match tap.map(|tap| for_record::history_from(record, tap, judge.now)) {
        Some(Reach::Whole) => {
            Presence::History.because("the packet history still reaches back to the record")
        }
        Some(Reach::Part) => Presence::History.because("the packet history still has a part of the flow"),
        Some(Reach::Gone) => {
            Presence::NotKept.because("the packet history no longer reaches back to the record")
        }
        Some(Reach::Unknown) | None => {
            Presence::Unknown.because("it is unknown whether the packet history has the flow")
        }
    }
}
