//! The rows of a timeline, each with what is kept of its packets, for the command line and the pages.

use std::net::IpAddr;

use kube::ResourceExt;
use trawl_events::Observation;
use trawl_events::details::{Details, Signature};
use trawl_events::text::Text;
use trawl_search::Filter;
use trawl_search::answer::{Context, PacketIndex};
use trawl_search::timeline::{self, Entry, HostTimeline, REACH};
use trawl_view::table::{self, or_dash};

use super::describe::{summary, visible};
use super::packets::{Judgement, PacketJudge, Presence, archive};
use super::{Client, print};
use crate::Failure;
use crate::capture::for_record::{self, Reach};

/// The timeline around one record.
pub struct Around<'a> {
    pub record: &'a Observation,
    pub timeline: HostTimeline,
}

pub struct Row<'a> {
    pub entry: &'a Entry,
    /// The first record of the entry, or the record of the timeline if that is among its repeats.
    pub record: &'a Observation,
    pub is_own: bool,
    pub packets: Judgement,
    /// The alert whose context has the start of the flow.
    pub alert: Option<&'a Observation>,
    /// Without such an alert, the capture of a policy that has the flow.
    pub capture: Option<&'a str>,
}

impl<'a> Around<'a> {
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
        let timeline = client.timeline(address, context.observation.event_time).await?;
        Ok(Some(Self::new(context, timeline)))
    }

    pub fn new(context: &'a Context, mut timeline: HostTimeline) -> Self {
        timeline.packets.extend(context.packets.clone());
        Self {
            record: &context.observation,
            timeline,
        }
    }

    pub fn packets(&self) -> &PacketIndex {
        &self.timeline.packets
    }

    /// What the warnings about the timeline concern.
    pub fn scope(&self) -> Filter {
        Filter {
            since: Some(self.timeline.since),
            until: Some(self.timeline.until),
            addresses: vec![self.timeline.address.into()],
            ..Filter::default()
        }
    }

    /// `judge` has the index of [`Self::packets`].
    pub fn rows(&self, judge: &PacketJudge<'_>) -> Vec<Row<'_>> {
        let records = self.timeline.entries.iter().map(|entry| &entry.observation);
        let alerts = Vec::from_iter(
            [self.record]
                .into_iter()
                .chain(records)
                .filter(|record| has_context(record, judge)),
        );
        let row = |entry| {
            let is_own = is_among(self.record, entry);
            let record = if is_own { self.record } else { &entry.observation };
            // The file of another alert has neither the whole flow nor what matched.
            let has_own_file = judge
                .judge(record)
                .is_some_and(|own| own.presence <= Presence::Partial);
            let alert = alerts.iter().copied().find(|alert| match has_own_file {
                true => alert.id == record.id,
                false => is_in_context(record, alert),
            });
            let in_context = alert.map(|alert| {
                Presence::Context.because(format!(
                    "the context of the alert {} keeps the start of the flow, unless it had no room or was evicted",
                    alert.id
                ))
            });
            let best = |best: Judgement, other: Judgement| {
                if other.presence < best.presence {
                    other
                } else {
                    best
                }
            };
            let packets = judge
                .judge(record)
                .into_iter()
                .chain(in_context)
                .fold(in_history(record, judge), best);
            let stored = self.packets().get(&record.id).filter(|_| alert.is_none());
            let capture = stored.and_then(|stored| stored.captures.iter().chain(&stored.joined).next());
            Row {
                entry,
                record,
                is_own,
                packets,
                alert,
                capture: capture.map(Text::as_str),
            }
        };
        self.timeline.entries.iter().map(row).collect()
    }

    /// What the timeline leaves out or does not know, each as a part of a sentence.
    pub fn limits(&self) -> Vec<String> {
        let HostTimeline {
            since,
            until,
            shortened,
            omitted,
            ..
        } = &self.timeline;
        let limits = [
            shortened.then(|| format!("the host has too many records, so the timeline covers only {} s", until.duration_since(*since).as_secs())),
            (*omitted > 0).then(|| format!("{omitted} records are left out of the timeline; it prefers what is new, rare and near in time")),
        ];
        limits.into_iter().flatten().collect()
    }

    /// What "new" means in this timeline.
    pub fn novelty(&self) -> String {
        match self.timeline.compared_since {
            Some(since) => format!("A name or a peer is new if the host has no earlier record with it since {since:.0}."),
            None => "It is unknown which names and peers are new: the search engine has no earlier records, or was too slow.".into(),
        }
    }

    pub fn text(&self, judge: &PacketJudge<'_>) -> String {
        let rows = self.rows(judge).into_iter().map(|row| {
            let [time, id, _, type_, flow, _] = print::row(row.record);
            let new = row.novelties().join(",");
            let summary = [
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
        let HostTimeline {
            address,
            since,
            until,
            ..
        } = &self.timeline;
        let table = table::render(
            &["TIME", "ID", "TYPE", "FLOW", "COUNT", "NEW", "PACKETS", "SUMMARY"],
            &Vec::from_iter(rows),
        );
        format!(
            "Host {address} from {since:.0} to {until:.0}\n{}\n\n{table}",
            self.novelty()
        )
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

fn is_among(
    record: &Observation,
    Entry {
        observation: first, ..
    }: &Entry,
) -> bool {
    let service = |record: &Observation| {
        record
            .flow
            .as_ref()
            .map(|flow| (flow.protocol.clone(), flow.source.port.min(flow.destination.port)))
    };
    match (&record.details, &first.details) {
        (Details::Signature(own), Details::Signature(other)) => {
            own.rule_id == other.rule_id && hosts(record) == hosts(first) && service(record) == service(first)
        }
        _ => record.id == first.id,
    }
}

/// Whether the archive still has the context of this alert.
fn has_context(alert: &Observation, judge: &PacketJudge<'_>) -> bool {
    let stored = judge.index.get(&alert.id).filter(|stored| {
        stored
            .archive
            .as_ref()
            .is_some_and(|archived| archived.has_context)
    });
    stored.is_some_and(|stored| {
        archive::judge(alert, stored, judge.taps, judge.now).presence <= Presence::Partial
    })
}

/// A server's context has only the flows that it begins, so those of other clients never count.
fn is_in_context(record: &Observation, alert: &Observation) -> bool {
    let (Some(flow), Some(ends)) = (&record.flow, hosts(alert)) else {
        return false;
    };
    let client = if flow.source.port < flow.destination.port {
        flow.destination
    } else {
        flow.source
    };
    let middle = match &alert.details {
        Details::Signature(Signature {
            late: Some(true),
            flow_start: Some(start),
            ..
        }) => *start,
        _ => alert.event_time,
    };
    ends.contains(&client.ip.get())
        && (&record.tap, &record.target.node) == (&alert.tap, &alert.target.node)
        && record.event_time.duration_since(middle).abs() <= REACH
}

fn in_history(record: &Observation, judge: &PacketJudge<'_>) -> Judgement {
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
