//! Fetches one observation, and the candidates for [`trawl_search::join`].

use futures::try_join;
use trawl_events::Observation;
use trawl_events::details::ObservationType::{self, Connection, Dns, Log};
use trawl_events::observation::{Endpoint, Flow};
use trawl_events::text::Text;
use trawl_events::values::Port;
use trawl_search::Filter;
use trawl_search::answer::{Context, Decision, Ranking};
use trawl_search::delivery::Span;
use trawl_search::filter::Id;
use trawl_search::join::{self, JOIN_WINDOW, TOLERANCE};
use trawl_search::plan::{Detail, Field, Order, Predicate, RowStore, Shape, Value};
use trawl_search::row;
use trawl_text::shift;

use super::{DAY, Search, of_type, text};

/// Records of the flow on each side of the observation's time.
const NEIGHBOURS: usize = 100;
const CONNECTIONS: usize = 20;
const LOOKUPS: usize = 5;
const DECISIONS: usize = 100;

impl<S: RowStore> Search<'_, S> {
    /// The observation with this id and what belongs to it; `None` when the store does not have it.
    ///
    /// # Errors
    /// A plan failed.
    pub async fn context(self, id: Id) -> Result<Option<Context>, S::Error> {
        let matching = Predicate::types(ObservationType::ALL).and(with_id(id));
        let Some(observation) = self
            .run(&matching, Shape::One)
            .await?
            .rows
            .first()
            .and_then(row::read_observation)
        else {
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
        let (candidates, decision, packets, coverage) = try_join!(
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
    ) -> Result<Ranking<Observation>, S::Error> {
        let Some(flow) = &subject.flow else {
            return Ok(Ranking {
                items: Vec::new(),
                truncated: false,
            });
        };
        let (time, same_flow) = (subject.event_time, same_flow(flow));
        let of_flow = |types: &[ObservationType], first, last| {
            Predicate::all([
                Predicate::types(types),
                Predicate::within(Span { first, last }),
                same_flow.clone(),
            ])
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
        let (before, after, lookups) = try_join!(
            self.newest(&before, NEIGHBOURS),
            self.first(&after, Order::Oldest, NEIGHBOURS),
            self.newest(&lookups, LOOKUPS),
        )?;
        Ok(Ranking {
            truncated: before.truncated || after.truncated,
            items: [connections, before.items, after.items, lookups.items].concat(),
        })
    }

    /// The first decision: an event that is delivered again is decided again, and then finds its own job.
    async fn decision(&self, id: Id, event: &Observation) -> Result<Option<Decision>, S::Error> {
        let matching = Predicate::all([
            of_type(row::DECISION),
            Predicate::within(Span::at(event.event_time)),
            Predicate::texts(Field::Sender, [row::WORKER]),
            with_id(id),
        ]);
        let all = Shape::Rows {
            order: Order::Any,
            limit: DECISIONS,
        };
        let decisions = self.read_all(&self.run(&matching, all).await?, |row| {
            serde_json::from_str::<Decision>(text(row, Field::Details)).ok()
        });
        Ok(decisions
            .items
            .into_iter()
            .min_by_key(|decision| decision.decided_at))
    }
}

fn with_id(id: Id) -> Predicate {
    Predicate::OneOf(Field::Id, vec![Value::Id(id)])
}

/// The records with the endpoints of a flow, its community ID or its uid.
fn same_flow(flow: &Flow) -> Predicate {
    let end = |address, port, end: Endpoint| {
        let port = end
            .port
            .map(|number| Predicate::numbers(port, [Port::get(number)]));
        Predicate::address(address, end.ip.get()).and(port.unwrap_or(Predicate::TRUE))
    };
    let direction = |source, destination| {
        end(Field::SourceIp, Field::SourcePort, source).and(end(
            Field::DestinationIp,
            Field::DestinationPort,
            destination,
        ))
    };
    Predicate::any([
        Predicate::texts(Field::CommunityId, flow.community_id.as_ref().map(Text::as_str)),
        Predicate::texts(Field::ZeekUid, flow.zeek_uid.as_ref().map(Text::as_str)),
        direction(flow.source, flow.destination),
        direction(flow.destination, flow.source),
    ])
}

/// The DNS queries of one end whose answers mention the other end.
fn lookups(flow: &Flow, span: Span) -> Predicate {
    let ends = [[flow.source, flow.destination], [flow.destination, flow.source]];
    let lookup = |[client, server]: [Endpoint; 2]| {
        let at = |side| Predicate::address(side, client.ip.get());
        // The client is the source of a response for Suricata 7, and its destination for Suricata 8.
        let as_log = Predicate::all([
            Predicate::any([Field::SourceIp, Field::DestinationIp].map(at)),
            Predicate::types(&[Log]),
            Predicate::eve_dns_responses(),
        ]);
        let typed = at(Field::SourceIp).and(Predicate::types(&[Dns]));
        Predicate::any([typed, as_log]).and(Predicate::details(Detail::Addresses(vec![server.ip.get()])))
    };
    Predicate::all([
        Predicate::types(&[Dns, Log]),
        Predicate::within(span),
        Predicate::any(ends.map(lookup)),
    ])
}
