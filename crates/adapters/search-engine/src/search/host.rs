//! Sums up what one host did.
//!
//! To count each record once, the engine keeps its id in memory, and a scanner or a resolver also has a group for nearly
//! every record. So each ranking counts only the newest records of a busy host, and the answer says since when.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use trawl_events::details::ObservationType::{Connection, Dns, Http, Log, Signature, Tls};
use trawl_search::Filter;
use trawl_search::answer::{CountedSince, HostSummary, NameCount, Peer, Ranking};
use trawl_search::filter::parse_type;
use trawl_search::join::shift;
use trawl_search::row::Fields;

use super::rules::RULES;
use super::{Search, text, value};
use crate::engine::EngineError;
use crate::logsql;

const PEERS: usize = 50;
const NAMES: usize = 100;
const RECORDS: usize = 25;
/// Most rows behind one ranking.
const MAX_COUNTED_ROWS: u64 = 250_000;
/// Rankings of more rows are computed one at a time.
const MAX_CONCURRENT_ROWS: u64 = 25_000;

/// A ranking, and the start of its period if that was shortened.
struct Counted<T> {
    ranking: Ranking<T>,
    since: Option<Timestamp>,
}

impl Search<'_> {
    /// What the host at `address` did in a period.
    ///
    /// # Errors
    /// A query failed.
    pub async fn host(
        self,
        address: IpAddr,
        since: Option<Timestamp>,
        until: Option<Timestamp>,
    ) -> Result<HostSummary, EngineError> {
        let mut filter = Filter {
            since,
            until,
            ..Filter::default()
        };
        let period = self.period(&filter);
        filter.since = Some(period.since);
        let during = logsql::period(filter.since, until);
        let [as_client, as_server] =
            ["source", "destination"].map(|side| logsql::address(side, address.into()));
        let at_either_end = logsql::any([as_client.clone(), as_server.clone()]);
        let [alerts, connections] = [Signature, Connection].map(|type_| logsql::of_types(&[type_]) + &during);
        let (own_alerts, own_connections) = (alerts + &at_either_end, connections.clone() + &at_either_end);
        let (outbound, inbound, names, rules, alerts, connections, coverage) = tokio::try_join!(
            self.peers(connections.clone() + &as_client, "flow.destination.ip"),
            self.peers(connections.clone() + &as_server, "flow.source.ip"),
            self.names(logsql::of_types(&[Dns, Tls, Http, Log]) + &during + &as_client),
            self.rules(&own_alerts, RULES),
            self.newest(&own_alerts, RECORDS),
            self.newest(&own_connections, RECORDS),
            self.coverage(&filter),
        )?;
        Ok(HostSummary {
            address,
            since: period.since,
            until: period.until,
            counted_since: CountedSince {
                outbound: outbound.since,
                inbound: inbound.since,
                names: names.since,
            },
            outbound: outbound.ranking,
            inbound: inbound.ranking,
            names: names.ranking,
            rules,
            packets: self.packets(&own_alerts, &alerts.items).await?,
            alerts,
            connections,
            coverage: self.finish(coverage),
        })
    }

    /// Groups connections by the address in `field`, and by the server's port.
    async fn peers(&self, connections: String, field: &str) -> Result<Counted<Peer>, EngineError> {
        let group = format!("{field}, flow.protocol, flow.destination.port");
        let pipes = format!(
            "| uniq by (id, _time, bytes, {group}) \
             | stats by ({group}) count() total, sum(bytes) payload, max(_time) latest \
             | sort by (total desc, {field})"
        );
        let read = |row: &Fields| {
            Some(Peer {
                address: value(row, field)?,
                protocol: text(row, "flow.protocol").into(),
                port: value(row, "flow.destination.port"),
                connections: value(row, "total")?,
                bytes: value(row, "payload"),
                last: value(row, "latest")?,
            })
        };
        self.count_newest(&connections, &pipes, PEERS, read).await
    }

    async fn names(&self, records: String) -> Result<Counted<NameCount>, EngineError> {
        // Suricata 8 makes the resolver the source of a response, although it did not ask for that name.
        let requests = format!("{records} name:*{}", logsql::not(&logsql::eve_dns_responses()));
        let own_types = [Dns, Tls, Http].map(|type_| {
            let (logs, name) = (logsql::eve_logs(&[type_]), logsql::quote(type_));
            format!("| format if ({logs}) {name} as observation_type ")
        });
        // Where both analyzers have logged a request, it counts once.
        let pipes = own_types.concat()
            + "| stats by (name, observation_type, source.kind) count_uniq_hash(id) own, max(_time) own_latest \
               | stats by (name, observation_type) max(own) total, max(own_latest) latest \
               | sort by (total desc, name)";
        self.count_newest(&requests, &pipes, NAMES, read_name).await
    }

    /// Runs `pipes` over at most [`MAX_COUNTED_ROWS`] of the `matching` rows.
    async fn count_newest<T>(
        &self,
        matching: &str,
        pipes: &str,
        limit: usize,
        read: impl Fn(&Fields) -> Option<T>,
    ) -> Result<Counted<T>, EngineError> {
        let (since, rows) = self.start_of_newest(matching).await?;
        let _turn = match rows > MAX_CONCURRENT_ROWS {
            true => Some(self.engine.large_query.lock().await),
            false => None,
        };
        let query = format!("{matching}{} {pipes}", logsql::period(since, None));
        let mut ranking = self.top(&query, limit, read).await?;
        ranking.truncated |= since.is_some();
        Ok(Counted { ranking, since })
    }

    /// The earliest second since which at most [`MAX_COUNTED_ROWS`] match, if more match in all, and their number.
    async fn start_of_newest(&self, matching: &str) -> Result<(Option<Timestamp>, u64), EngineError> {
        let (mut room, mut start, mut end) = (MAX_COUNTED_ROWS, None, None);
        // Finds the hour that exceeds the limit, and then the second within it.
        for seconds in [3600, 1] {
            let query = format!(
                "{matching}{} | stats by (_time:{seconds}s) count() total | sort by (_time desc)",
                logsql::period(start, end)
            );
            let buckets = self.rows(&query).await?;
            let exceeding = buckets.iter().find(|bucket| {
                let left = room.checked_sub(value(bucket, "total").unwrap_or(0));
                room = left.unwrap_or(room);
                left.is_none()
            });
            let Some(bucket) = exceeding else { break };
            start = value(bucket, "_time");
            end = start.map(|start| shift(start, SignedDuration::from_secs(seconds)));
        }
        Ok((end, MAX_COUNTED_ROWS - room))
    }
}

fn read_name(row: &Fields) -> Option<NameCount> {
    Some(NameCount {
        name: text(row, "name").into(),
        observation_type: parse_type(text(row, "observation_type")).ok()?,
        count: value(row, "total")?,
        last: value(row, "latest")?,
    })
}
