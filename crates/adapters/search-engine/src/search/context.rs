//! Fetches one observation, and the candidates for [`trawl_search::join`].

use trawl_events::Observation;
use trawl_events::details::ObservationType::{self, Connection, Dns, Log};
use trawl_events::observation::{Endpoint, Flow};
use trawl_search::Filter;
use trawl_search::answer::{Context, Decision, Ranking};
use trawl_search::delivery::Span;
use trawl_search::filter::Id;
use trawl_search::join::{self, JOIN_WINDOW, TOLERANCE, shift};
use trawl_search::row;

use super::{DAY, Search, text};
use crate::engine::EngineError;
use crate::logsql;

/// Records of the flow on each side of the observation's time.
const NEIGHBOURS: usize = 100;
const CONNECTIONS: usize = 20;
const LOOKUPS: usize = 5;

impl Search<'_> {
    /// The observation with this id and what belongs to it; `None` when the engine does not have it.
    ///
    /// # Errors
    /// A query failed.
    pub async fn context(self, id: Id) -> Result<Option<Context>, EngineError> {
        let matching = logsql::of_types(ObservationType::ALL) + &logsql::one_of("id", &[id]);
        let query = format!("{matching} | limit 1");
        let Some(observation) = self.rows(&query).await?.first().and_then(row::read_observation) else {
            return Ok(None);
        };
        let lifetime = join::lifetime(&observation);
        let around = Span {
            first: shift(lifetime.first, -JOIN_WINDOW),
            last: shift(lifetime.last, JOIN_WINDOW),
        };
        let filter = Filter {
            since: Some(around.first),
            until: Some(around.last),
            ..Filter::default()
        };
        let (candidates, decision, packets, coverage) = tokio::try_join!(
            self.candidates(&observation, around),
            self.decision(id, &observation),
            self.packets(&matching, std::slice::from_ref(&observation)),
            self.coverage(&filter),
        )?;
        Ok(Some(Context {
            related: join::related(&observation, candidates.items),
            truncated: candidates.truncated,
            observation,
            decision,
            packets,
            coverage: self.finish(coverage),
        }))
    }

    async fn candidates(
        &self,
        subject: &Observation,
        around: Span,
    ) -> Result<Ranking<Observation>, EngineError> {
        let Some(flow) = &subject.flow else {
            return Ok(Ranking {
                items: Vec::new(),
                truncated: false,
            });
        };
        let (time, same_flow) = (subject.event_time, logsql::same_flow(flow));
        let of_flow = |types: &[ObservationType], first, last| {
            logsql::of_types(types) + &logsql::within(Span { first, last }) + &same_flow
        };
        // The record of a connection has the time of its start, which can be long ago.
        let connections = of_flow(&[Connection], shift(around.first, -DAY), shift(time, TOLERANCE));
        let connections = self.newest(&connections, CONNECTIONS).await?.items;
        let lifetimes = connections.iter().map(join::lifetime);
        let ongoing = lifetimes.filter(|span| shift(span.last, TOLERANCE) >= join::lifetime(subject).first);
        let start = ongoing.clone().fold(join::lifetime(subject), Span::union).first;
        let around = ongoing.fold(around, Span::union);
        let (before, after) = (
            of_flow(ObservationType::ALL, around.first, time),
            of_flow(ObservationType::ALL, time, around.last),
        );
        let lookups = lookups(
            flow,
            Span {
                first: shift(start, -JOIN_WINDOW),
                last: shift(start, TOLERANCE),
            },
        );
        let (before, after, lookups) = tokio::try_join!(
            self.newest(&before, NEIGHBOURS),
            self.first(&after, "_time", NEIGHBOURS),
            self.newest(&lookups, LOOKUPS),
        )?;
        Ok(Ranking {
            truncated: before.truncated || after.truncated,
            items: [connections, before.items, after.items, lookups.items].concat(),
        })
    }

    /// The first decision: an event that is delivered again is decided again, and then finds its own job.
    async fn decision(&self, id: Id, event: &Observation) -> Result<Option<Decision>, EngineError> {
        let query = [
            logsql::of_types(&[row::DECISION]),
            logsql::within(Span::at(event.event_time)),
            logsql::one_of("sender", &[logsql::WORKER]),
            logsql::one_of("id", &[id]),
        ];
        let rows = self.rows(&(query.concat() + " | limit 100")).await?;
        let decisions = self.read_all(&rows, |row| {
            serde_json::from_str::<Decision>(text(row, "_msg")).ok()
        });
        Ok(decisions.into_iter().min_by_key(|decision| decision.decided_at))
    }
}

/// The DNS queries of one end whose answers mention the other end.
fn lookups(flow: &Flow, span: Span) -> String {
    let ends = [[flow.source, flow.destination], [flow.destination, flow.source]];
    let lookup = |[client, server]: [Endpoint; 2]| {
        let at = |side| logsql::address(side, client.ip.get().into());
        // The client is the source of a response for Suricata 7, and its destination for Suricata 8.
        let of_suricata = logsql::any(["source", "destination"].map(at)) + &logsql::eve_dns_responses();
        let of_zeek = at("source") + &logsql::one_of("observation_type", &[Dns]);
        format!(
            "{} _msg:{}",
            logsql::any([of_zeek, of_suricata]),
            logsql::quote(server.ip.get())
        )
    };
    logsql::of_types(&[Dns, Log]) + &logsql::within(span) + &logsql::any(ends.map(lookup))
}
