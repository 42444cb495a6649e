//! Sums up what one host did.

use std::net::IpAddr;

use jiff::Timestamp;
use trawl_events::details::ObservationType::{Connection, Dns, Http, Log, Signature, Tls};
use trawl_search::Filter;
use trawl_search::answer::{HostSummary, NameCount, Peer, Ranking};
use trawl_search::filter::parse_type;
use trawl_search::row::Fields;

use super::{Search, text, value};
use crate::engine::EngineError;
use crate::logsql;

const PEERS: usize = 50;
const NAMES: usize = 100;
const RECORDS: usize = 25;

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
        let names = format!(
            "{}{during}{as_client} name:* | stats by (name, observation_type) count_uniq_hash(id) total, max(_time) latest \
             | sort by (total desc, name)",
            logsql::of_types(&[Dns, Tls, Http, Log]),
        );
        let (own_alerts, own_connections) = (alerts + &at_either_end, connections.clone() + &at_either_end);
        let (outbound, inbound, names, alerts, connections, coverage) = tokio::try_join!(
            self.peers(connections.clone() + &as_client, "flow.destination.ip"),
            self.peers(connections.clone() + &as_server, "flow.source.ip"),
            self.top(&names, NAMES, read_name),
            self.newest(&own_alerts, RECORDS),
            self.newest(&own_connections, RECORDS),
            self.coverage(&filter),
        )?;
        Ok(HostSummary {
            address,
            since: period.since,
            until: period.until,
            outbound,
            inbound,
            names,
            packets: self.packets(&own_alerts, &alerts.items).await?,
            alerts,
            connections,
            coverage: self.finish(coverage),
        })
    }

    /// Groups connections by the address in `field`, and by the server's port.
    async fn peers(&self, connections: String, field: &str) -> Result<Ranking<Peer>, EngineError> {
        let group = format!("{field}, flow.protocol, flow.destination.port");
        let query = format!(
            "{connections} | uniq by (id, _time, bytes, {group}) \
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
        self.top(&query, PEERS, read).await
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
