//! Folds the records of one host for [`trawl_search::timeline`], and finds its new names and peers.

use std::collections::HashSet;
use std::net::IpAddr;
use std::time::Duration;

use jiff::Timestamp;
use trawl_events::details::ObservationType::{
    self, Connection, Dns, File, Http, Log, Notice, Signature, Tls,
};
use trawl_search::Filter;
use trawl_search::answer::Coverage;
use trawl_search::join::shift;
use trawl_search::row::{self, Fields};
use trawl_search::timeline::{self, Group, HostTimeline, MEMORY, REACH};

use super::{Search, text, value};
use crate::engine::EngineError;
use crate::logsql::{self, quote};

const TYPES: [ObservationType; 8] = [Signature, Connection, Dns, Http, Tls, File, Notice, Log];
/// The groups nearest in time that are fetched: of one kind, name and peer; of one kind; and in all.
const GROUPS: [usize; 3] = [10, 1000, 5000];
/// After this time, the timeline is answered without saying what is new.
const COMPARISON_TIMEOUT: Duration = Duration::from_secs(3);

/// The records of one host.
struct Host {
    records: String,
    /// Pipes that set the field `peer`.
    with_peer: String,
}

impl Host {
    fn new(address: IpAddr) -> Self {
        let [as_source, as_destination] =
            ["source", "destination"].map(|side| logsql::address(side, address.into()));
        Self {
            with_peer: format!(
                r#"| format "<flow.source.ip>" as peer | format if ({as_source}) "<flow.destination.ip>" as peer"#
            ),
            records: logsql::of_types(&TYPES) + &logsql::any([as_source, as_destination]),
        }
    }

    fn during(&self, (since, until): (Timestamp, Timestamp)) -> String {
        self.records.clone() + &logsql::period(Some(since), Some(until))
    }
}

impl Search<'_> {
    /// What the host at `address` did around `time`.
    ///
    /// # Errors
    /// A query failed.
    pub async fn timeline(self, address: IpAddr, time: Timestamp) -> Result<HostTimeline, EngineError> {
        let host = Host::new(address);
        let seconds = format!(
            "{} | stats by (_time:1s) count() total",
            host.during(timeline::period(time, REACH))
        );
        let seconds = self.read_all(&self.rows(&seconds).await?, |row| {
            value(row, "_time").zip(value(row, "total"))
        });
        let reach = timeline::reach(time, &seconds);
        let period @ (since, until) = timeline::period(time, reach);
        let filter = Filter {
            since: Some(since),
            until: Some(until),
            ..Filter::default()
        };
        let total = format!("{} | stats count_uniq_hash(id) total", host.during(period));
        let (mut groups, total, coverage) = tokio::try_join!(
            self.groups(&host, period, time),
            self.rows(&total),
            self.coverage(&filter)
        )?;
        let compared_since = self.mark_new(&host, period, &coverage, &mut groups).await;
        let groups = timeline::choose(groups, time);
        let ids = Vec::from_iter(groups.iter().map(|group| &group.first_id));
        let chosen = host.during(period) + &logsql::one_of("id", &ids);
        let records = match ids.len() {
            0 => Vec::new(),
            _ => self.read_all(
                &self
                    .rows(&format!("{chosen} | first 1 by (_time) partition by (id)"))
                    .await?,
                row::read_observation,
            ),
        };
        let total: u64 = total.first().and_then(|row| value(row, "total")).unwrap_or(0);
        Ok(HostTimeline {
            address,
            since,
            until,
            shortened: reach < REACH,
            compared_since,
            omitted: total.saturating_sub(groups.iter().map(|group| group.count).sum()),
            packets: self.packets(&chosen, &records).await?,
            entries: timeline::entries(&groups, records),
            coverage: self.finish(coverage),
        })
    }

    /// Records are repeats if they agree in type, addresses and service, and in their rule, name, path or hash.
    async fn groups(
        &self,
        host: &Host,
        period: (Timestamp, Timestamp),
        time: Timestamp,
    ) -> Result<Vec<Group>, EngineError> {
        let extract = |types: &[ObservationType], pattern: &str| {
            format!(
                "| extract_regexp if ({}) {} from _msg ",
                logsql::one_of("observation_type", types),
                quote(pattern)
            )
        };
        let details = [
            extract(&[Log, Notice], r#"^\{"\w+":\{"name":"(?P<subtype>[^"]*)"#),
            extract(&[Http, Log], r#""(?:path|url)":"(?P<path>[^"]*)"#),
            extract(&[File, Log], r#""sha256":"(?P<hash>[^"]*)"#),
        ];
        let (kind, [of_peer, of_kind, of_all]) = ("observation_type, rule_id, subtype", GROUPS);
        let query = format!(
            "{} {} {} | format if (observation_type:=signature) \"\" as name \
             | math min(flow.source.port, flow.destination.port) as service \
             | stats by ({kind}, peer, name, flow.source.ip, flow.protocol, service, path, hash) \
             count_uniq_hash(id) total, min(_time) earliest, max(_time) latest, row_min(_time, id) earliest_row \
             | math abs(earliest / 1e9 - {}) as distance \
             | first {of_peer} by (distance) partition by ({kind}, peer, name) \
             | first {of_kind} by (distance) partition by ({kind}) | first {of_all} by (distance)",
            host.during(period),
            host.with_peer,
            details.concat(),
            time.as_second().max(0),
        );
        Ok(self.read_all(&self.rows(&query).await?, read_group))
    }

    /// Returns the start of the records that were compared with, unless that was impossible.
    async fn mark_new(
        &self,
        host: &Host,
        period: (Timestamp, Timestamp),
        coverage: &Coverage,
        groups: &mut [Group],
    ) -> Option<Timestamp> {
        let earlier = (shift(period.0, -MEMORY).max(coverage.stored_since?), period.0);
        if earlier.0 >= earlier.1 {
            return None;
        }
        let (names, peers) = tokio::join!(
            self.known("name", host, earlier, period),
            self.known("peer", host, earlier, period)
        );
        let (names, peers) = (names?, peers?);
        for group in groups {
            group.new_name = !group.name.is_empty() && !names.contains(&group.name);
            group.new_peer = !group.peer.is_empty() && !peers.contains(&group.peer);
        }
        Some(earlier.0)
    }

    /// The values of `field` in `period` that the host already had in the `earlier` one.
    async fn known(
        &self,
        field: &str,
        host: &Host,
        earlier: (Timestamp, Timestamp),
        period: (Timestamp, Timestamp),
    ) -> Option<HashSet<String>> {
        let [earlier, period] = [earlier, period].map(|times| host.during(times) + " " + &host.with_peer);
        let query =
            format!("{earlier} | filter {field}:in({period} | uniq by ({field})) | uniq by ({field})");
        let answer = self
            .engine
            .query(&query, COMPARISON_TIMEOUT)
            .await
            .ok()
            .filter(|answer| !answer.is_cut)?;
        Some(answer.rows.iter().map(|row| text(row, field).into()).collect())
    }
}

fn read_group(row: &Fields) -> Option<Group> {
    let mut first: Fields = serde_json::from_str(text(row, "earliest_row")).ok()?;
    Some(Group {
        // A longer text could make the next query too large.
        first_id: first
            .remove("id")
            .filter(|id| id.parse::<trawl_search::filter::Id>().is_ok())?,
        kind: ["observation_type", "rule_id", "subtype"]
            .map(|field| text(row, field))
            .join(" "),
        name: text(row, "name").into(),
        peer: text(row, "peer").into(),
        count: value(row, "total")?,
        first: value(row, "earliest")?,
        last: value(row, "latest")?,
        new_name: false,
        new_peer: false,
    })
}
