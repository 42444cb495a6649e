//! The searches of commands and pages. At a gateway, each takes one ticket, and is one record in the audit ledger.

mod hunts;

use std::net::IpAddr;
use std::time::Duration;

use http::StatusCode;
use jiff::Timestamp;
use reqwest::Response;
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use trawl_api::gateway::RefusalReason;
use trawl_events::text::Text;
use trawl_investigation::SourceError;
use trawl_search::answer::{AlertSummary, Context, Coverage, HostSummary, Records, Update};
use trawl_search::filter::{Id, IdPrefix};
use trawl_search::request::PATH_SEGMENT;
use trawl_search::timeline::HostTimeline;
use trawl_search::{Filter, Request};
use trawl_text::clean;

use super::describe::{summary, visible};
use super::local::{LocalRecords, LocalUpdates};
use crate::cli::{RouteArgs, invalid_search};
use crate::connect::Cluster;
use crate::download::{
    Connection, Credentials, Purpose, Refusal, Target, TokenSource, TransferError, describe_error,
    find_routes,
};
use crate::{Failure, Platform};

/// Most records that are named for a prefix of their IDs.
const AMBIGUOUS_IDS: usize = 5;
/// Most bytes of an answer, and of one update.
const MAX_ANSWER_BYTES: usize = 64 << 20;
/// Time for the body of an answer, and for one update.
const BODY_TIMEOUT: Duration = Duration::from_secs(120);
/// Each replica of the gateway can refuse the first ticket after its start.
const NEW_TICKETS: usize = 5;
/// The creation time of a ticket has whole seconds.
const NEW_TICKET_DELAY: Duration = Duration::from_secs(1);

pub const PERMISSION_HINT: &str = "ask the administrator for the verb list on observations.trawl.cloud in this namespace; the \
                            role trawl-analyst has it";

pub enum Client<'a> {
    Gateway(Box<Gateway<'a>>),
    Local(LocalRecords<'a>),
}

pub struct Gateway<'a> {
    connection: Connection<'a>,
}

impl<'a> Client<'a> {
    /// Finds the routes to the gateway, and sends nothing to it.
    pub async fn new(
        args: &RouteArgs,
        tokens: &'a TokenSource,
        cluster: Option<&'a Cluster>,
        namespace: &str,
    ) -> Result<Self, Failure> {
        if let Some(local) = cluster.and_then(Cluster::local).filter(|_| args.url.is_none()) {
            return Ok(Self::Local(LocalRecords::of_sensors(local)));
        }
        let connection = Connection {
            routes: find_routes(args, cluster).await?,
            namespace: namespace.into(),
            credentials: Credentials {
                source: tokens,
                cluster,
                purpose: Purpose::Search,
            },
        };
        Ok(Self::Gateway(Box::new(Gateway { connection })))
    }

    /// A gateway that is asked without a kubeconfig belongs to a cluster too.
    pub fn platform(&self) -> Platform {
        match self {
            Self::Gateway(_) => Platform::Cluster,
            Self::Local(_) => Platform::Machine,
        }
    }

    /// The newest observations that match.
    pub async fn records(&self, filter: &Filter, limit: usize) -> Result<Records, Failure> {
        let request = Request::Records {
            filter: filter.clone(),
            limit,
        };
        match self {
            Self::Gateway(gateway) => gateway.ask(&request).await,
            Self::Local(local) => {
                let found = local
                    .sources(&request)?
                    .records(filter, limit, Timestamp::now())
                    .await?;
                local.check_cache(Some(&found.coverage)).map(|()| found)
            }
        }
    }

    /// Counts of the alerts that match.
    pub async fn alerts(&self, filter: &Filter) -> Result<AlertSummary, Failure> {
        let request = Request::Alerts {
            filter: filter.clone(),
        };
        match self {
            Self::Gateway(gateway) => gateway.ask(&request).await,
            Self::Local(local) => {
                let found = local.search(&request)?.alerts(filter).await?;
                local.check_cache(Some(&found.coverage)).map(|()| found)
            }
        }
    }

    /// The ID of the only record that begins with `prefix`. `None`: there is none.
    pub async fn find_id(&self, prefix: IdPrefix) -> Result<Option<Id>, Failure> {
        if let whole @ Some(_) = prefix.whole() {
            return Ok(whole);
        }
        let filter = Filter {
            id: Some(prefix),
            ..Filter::default()
        };
        let found = self.records(&filter, AMBIGUOUS_IDS).await?;
        match found.observations.as_slice() {
            [] => {
                let Coverage { damage, archives, .. } = &found.coverage;
                let without_engine = archives
                    .iter()
                    .filter(|archives| archives.without_engine)
                    .map(|_| "a search engine, and none has answered");
                match damage.iter().map(Text::as_str).chain(without_engine).next() {
                    Some(place) => Err(Failure::new(visible(&format!(
                        "no readable record has the ID {prefix}, but it may be in {place}"
                    )))),
                    None => Ok(None),
                }
            }
            [record] => Ok(record.id.parse().ok()),
            records => {
                let lines = records
                    .iter()
                    .map(|record| format!("{} {:.0} {}", record.id, record.event_time, summary(record)));
                let more = found.truncated.then(|| "and older ones".into());
                let lines = Vec::from_iter(lines.chain(more)).join("\n");
                Err(
                    Failure::usage(format!("the IDs of several records begin with {prefix}"))
                        .hint(format!("give more of the digits:\n{lines}")),
                )
            }
        }
    }

    /// The [`Self::context`] of the only record whose ID begins with `prefix`.
    pub async fn context_by_prefix(&self, prefix: IdPrefix) -> Result<Option<Context>, Failure> {
        match self.find_id(prefix).await? {
            Some(id) => self.context(id).await,
            None => Ok(None),
        }
    }

    /// Like [`Self::find_id`], but fails if there is none.
    pub async fn resolve(&self, prefix: IdPrefix) -> Result<Id, Failure> {
        self.find_id(prefix).await?.ok_or_else(|| unknown_id(prefix))
    }

    /// One observation and what belongs to it. `None`: no stored observation has this id.
    pub async fn context(&self, id: Id) -> Result<Option<Context>, Failure> {
        let request = Request::Context { id };
        match self {
            Self::Gateway(gateway) => match gateway.send(&request).await? {
                Ok(response) => read(response).await.map(Some),
                Err(refusal) if Cause::of(&refusal) == Cause::NoSuchRecord => Ok(None),
                Err(refusal) => Err(explain(refusal).into()),
            },
            Self::Local(local) => match local.sources(&request)?.context(id, Timestamp::now()).await {
                Err(SourceError::UnknownId(_)) => local.check_cache(None).map(|()| None),
                found => {
                    let found = found?;
                    local.check_cache(Some(&found.coverage)).map(|()| Some(found))
                }
            },
        }
    }

    /// What a host did.
    pub async fn host(
        &self,
        address: IpAddr,
        since: Option<Timestamp>,
        until: Option<Timestamp>,
    ) -> Result<HostSummary, Failure> {
        let request = Request::Host {
            address,
            since,
            until,
        };
        match self {
            Self::Gateway(gateway) => gateway.ask(&request).await,
            Self::Local(local) => {
                let found = local.search(&request)?.host(address, since, until).await?;
                local.check_cache(Some(&found.coverage)).map(|()| found)
            }
        }
    }

    /// What a host did around a time.
    pub async fn timeline(
        &self,
        address: IpAddr,
        time: Timestamp,
        alert: Option<Id>,
    ) -> Result<HostTimeline, Failure> {
        let request = Request::Timeline { address, time, alert };
        match self {
            Self::Gateway(gateway) => gateway.ask(&request).await,
            Self::Local(local) => {
                let found = local
                    .sources(&request)?
                    .timeline(address, time, alert, Timestamp::now())
                    .await?;
                local.check_cache(Some(&found.coverage)).map(|()| found)
            }
        }
    }

    /// Observations as they are stored, from the `cursor` of an earlier update or from now.
    pub async fn follow(&self, filter: &Filter, cursor: Option<u64>) -> Result<Updates, TransferError> {
        let request = Request::Follow {
            filter: filter.clone(),
            cursor,
        };
        check(&request)?;
        Ok(match self {
            Self::Gateway(gateway) => Updates::Gateway(Lines::new(gateway.accepted(&request).await?)),
            Self::Local(local) => Updates::Local(Box::new(local.follow(filter, cursor))),
        })
    }
}

/// Refuses a request beyond the limits of the search API.
pub(super) fn check(request: &Request) -> Result<(), Failure> {
    match Request::parse(request.kind(), &request.query()) {
        Ok(_) => Ok(()),
        Err(error) => Err(invalid_search(error)),
    }
}

impl Gateway<'_> {
    async fn ask<T: DeserializeOwned>(&self, request: &Request) -> Result<T, Failure> {
        read(self.accepted(request).await?).await
    }

    async fn accepted(&self, request: &Request) -> Result<Response, TransferError> {
        self.send(request).await?.map_err(explain)
    }

    async fn send(&self, request: &Request) -> Result<Result<Response, Refusal>, TransferError> {
        check(request)?;
        let target = Target {
            path: vec![PATH_SEGMENT.into(), request.kind().to_string()],
            query: Some(request.query()),
            ..Target::default()
        };
        self.send_to(&target).await
    }

    /// Repeats the request while its ticket is older than the gateway's first check of their admission policy.
    async fn send_to(&self, target: &Target) -> Result<Result<Response, Refusal>, TransferError> {
        for _ in 0..NEW_TICKETS {
            match self.send_once(target).await? {
                Err(refusal) if Cause::of(&refusal) == Cause::EarlyTicket => {
                    sleep(NEW_TICKET_DELAY).await;
                }
                answer => return Ok(answer),
            }
        }
        self.send_once(target).await
    }

    /// The outer error says why the gateway has not answered.
    async fn send_once(&self, target: &Target) -> Result<Result<Response, Refusal>, TransferError> {
        let mut notes = Vec::new();
        let response = self
            .connection
            .send(|_| target.clone(), |note| notes.push(note.to_owned()))
            .await;
        let response = response.map_err(|mut error| {
            // The user needs to know why each of the two routes failed.
            let (TransferError::Retryable { failure, .. } | TransferError::Final(failure)) = &mut error;
            if !notes.is_empty() {
                notes.extend(failure.advice().map(String::from));
                *failure = failure.clone().hint(notes.join("\n"));
            }
            error
        })?;
        match response.status() {
            StatusCode::OK => Ok(Ok(response)),
            _ => Ok(Err(Refusal::read(response).await?)),
        }
    }
}

/// The failure for an id that [`Client::context`] did not find.
pub fn unknown_id(id: impl std::fmt::Display) -> Failure {
    Failure::new(format!("there is no observation with the id {id}"))
        .hint("it may be too old, not delivered yet, or only in the archive of a sensor that does not answer; trawlctl search lists ids")
}

/// Refusals that share their error code with others.
#[derive(Debug, PartialEq, Eq)]
enum Cause {
    /// The ticket is older than the gateway's first check of the admission policy.
    EarlyTicket,
    /// The gateway does not know this kind of search.
    NoSuchPath,
    NoSuchRecord,
    Other,
}

impl Cause {
    fn of(refusal: &Refusal) -> Self {
        match (refusal.body.code.as_str(), refusal.reason) {
            (_, Some(RefusalReason::EarlyTicket)) => Self::EarlyTicket,
            (_, Some(RefusalReason::UnknownPath)) => Self::NoSuchPath,
            ("NotFound", _) => Self::NoSuchRecord,
            _ => Self::Other,
        }
    }
}

fn explain(refusal: Refusal) -> TransferError {
    let advice = match refusal.status {
        StatusCode::BAD_REQUEST if refusal.reason == Some(RefusalReason::UnknownParameter) => {
            "this gateway is older than trawlctl and lacks that filter; leave it out, or ask the administrator to upgrade"
        }
        StatusCode::BAD_REQUEST => "check the values of the search; the gateway may be older than trawlctl",
        StatusCode::UNAUTHORIZED => {
            "try again; a token must be fresh, and for the audience trawl-artifact-gateway"
        }
        StatusCode::FORBIDDEN => PERMISSION_HINT,
        StatusCode::NOT_FOUND if Cause::of(&refusal) == Cause::NoSuchPath => {
            "this gateway is older than trawlctl and cannot search in this way; ask the administrator to upgrade it"
        }
        StatusCode::NOT_FOUND => "check the namespace (-n) and the URL of the gateway",
        StatusCode::TOO_MANY_REQUESTS => "wait a minute: 120 searches a minute and 30 at once are allowed",
        StatusCode::NOT_IMPLEMENTED => {
            "this installation has no search engine; ask the administrator to add one, see docs/install/search-engine.md; \
             trawlctl capture create --for ID --observations FILE works without one"
        }
        StatusCode::GATEWAY_TIMEOUT => "search a shorter period, or name a tap, a type or an address",
        status if status.is_server_error() => {
            "nothing was searched; try again later, and see trawlctl doctor if the error persists"
        }
        _ => "is this the URL of a Trawl gateway?",
    };
    refusal.into_error(advice)
}

async fn read<T: DeserializeOwned>(mut response: Response) -> Result<T, Failure> {
    let mut body = Vec::new();
    let whole = async {
        while read_more(&mut response, &mut body).await? {}
        Ok::<_, TransferError>(())
    };
    timeout(BODY_TIMEOUT, whole).await.map_err(|_| too_slow())??;
    parse(&body)
}

/// Appends the next bytes of the body. `false` at its end.
async fn read_more(response: &mut Response, body: &mut Vec<u8>) -> Result<bool, TransferError> {
    let chunk = response.chunk().await.map_err(|error| {
        TransferError::retryable(format!(
            "the answer of the gateway was interrupted: {}",
            describe_error(error)
        ))
    })?;
    let Some(chunk) = chunk else { return Ok(false) };
    if body.len() + chunk.len() > MAX_ANSWER_BYTES {
        let message = format!(
            "the answer of the gateway has more than {} MiB",
            MAX_ANSWER_BYTES >> 20
        );
        return Err(Failure::new(message).hint("ask for fewer records").into());
    }
    body.extend_from_slice(&chunk);
    Ok(true)
}

fn too_slow() -> TransferError {
    TransferError::retryable(format!(
        "the answer of the gateway timed out after {BODY_TIMEOUT:?}"
    ))
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(json).map_err(|error| {
        // The error can quote the answer.
        let problem = visible(&clean(&error.to_string(), 256));
        Failure::new(format!("the answer of the gateway cannot be read: {problem}"))
            .hint("use a trawlctl that is as new as the gateway, and check the URL of the gateway")
    })
}

/// The answer to [`Client::follow`].
pub enum Updates {
    Gateway(Lines),
    Local(Box<LocalUpdates>),
}

impl Updates {
    /// `None` when the gateway has ended the answer, which it does after some minutes and when the engine fails.
    pub async fn next(&mut self) -> Result<Option<Update>, TransferError> {
        match self {
            Self::Gateway(lines) => lines.next().await,
            Self::Local(updates) => Ok(Some(updates.next().await?)),
        }
    }
}

/// The lines of JSON in the body of a response.
pub struct Lines {
    response: Response,
    buffer: Vec<u8>,
}

impl Lines {
    fn new(response: Response) -> Self {
        Self {
            response,
            buffer: Vec::new(),
        }
    }

    async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, TransferError> {
        timeout(BODY_TIMEOUT, self.read_line())
            .await
            .map_err(|_| too_slow())?
    }

    async fn read_line<T: DeserializeOwned>(&mut self) -> Result<Option<T>, TransferError> {
        let mut searched = 0;
        loop {
            if let Some(end) = self.buffer[searched..].iter().position(|byte| *byte == b'\n') {
                let line = Vec::from_iter(self.buffer.drain(..=searched + end));
                return Ok(Some(parse(&line)?));
            }
            searched = self.buffer.len();
            match read_more(&mut self.response, &mut self.buffer).await? {
                true => {}
                false if self.buffer.is_empty() => return Ok(None),
                false => {
                    return Err(TransferError::retryable(
                        "the answer of the gateway ended within an update",
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn response(status: u16, chunks: Vec<Vec<u8>>) -> Response {
        let chunks = futures::stream::iter(chunks.into_iter().map(Ok::<_, std::io::Error>));
        let response = http::Response::builder().status(status);
        response.body(reqwest::Body::wrap_stream(chunks)).unwrap().into()
    }

    async fn refusal(status: u16, code: &str, reason: Option<&str>) -> Refusal {
        let body = json!({"code": code, "message": "why\u{202e}\u{1b}[2J"});
        let mut response = response(status, vec![body.to_string().into()]);
        if let Some(reason) = reason {
            response
                .headers_mut()
                .insert("x-trawl-reason", reason.parse().unwrap());
        }
        Refusal::read(response).await.unwrap()
    }

    #[tokio::test]
    async fn each_refusal_has_its_own_advice() {
        for (status, reason, advice, is_retried) in [
            (400, Some("UnknownParameter"), "lacks that filter", false),
            (403, None, "list on observations", false),
            (404, Some("UnknownPath"), "older than trawlctl", false),
            (429, None, "wait a minute", true),
            (501, None, "no search engine", false),
            (503, None, "nothing was searched", true),
            (504, None, "shorter period", true),
        ] {
            let error = explain(refusal(status, "Code", reason).await);
            assert!(error.failure().advice().unwrap().contains(advice), "{error:?}");
            assert!(
                error
                    .failure()
                    .to_string()
                    .bytes()
                    .all(|byte| matches!(byte, b' '..=b'~'))
            );
            assert_eq!(
                matches!(error, TransferError::Retryable { .. }),
                is_retried,
                "{status}"
            );
        }
    }

    #[tokio::test]
    async fn reads_updates_across_chunks_and_refuses_half_of_one() {
        let line =
            |cursor: u64| json!({"observations": [], "skipped": 0, "cursor": cursor}).to_string() + "\n";
        let text = line(1) + &line(2) + "{\"obs";
        for size in [1, 7, text.len()] {
            let chunks = text.as_bytes().chunks(size).map(Vec::from).collect();
            let mut updates = Lines::new(response(200, chunks));
            for cursor in [1, 2] {
                assert_eq!(updates.next::<Update>().await.unwrap().unwrap().cursor, cursor);
            }
            assert!(matches!(
                updates.next::<Update>().await,
                Err(TransferError::Retryable { .. })
            ));
        }
    }

    #[tokio::test]
    async fn refuses_an_answer_beyond_the_size_limit() {
        let chunks = vec![vec![b' '; 1024], vec![0; MAX_ANSWER_BYTES]];
        let failure = read::<Records>(response(200, chunks)).await.unwrap_err();
        assert!(failure.to_string().contains("more than 64 MiB"), "{failure}");
    }

    #[tokio::test]
    async fn refusals_with_the_same_code_are_told_apart() {
        for (code, reason, cause) in [
            ("NotFound", Some("UnknownPath"), Cause::NoSuchPath),
            ("NotFound", None, Cause::NoSuchRecord),
            ("Unauthorized", Some("EarlyTicket"), Cause::EarlyTicket),
            ("Unauthorized", Some("OfALaterRelease"), Cause::Other),
            ("Unauthorized", None, Cause::Other),
        ] {
            assert_eq!(Cause::of(&refusal(400, code, reason).await), cause, "{reason:?}");
        }
    }
}
