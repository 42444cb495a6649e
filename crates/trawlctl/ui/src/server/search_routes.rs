//! The routes that search. The ledger records each of their requests to the gateway, so these pages are not live.

use std::net::IpAddr;

use axum::Router;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use http::{HeaderMap, StatusCode};
use jiff::Timestamp;
use kube::ResourceExt;
use maud::{Markup, html};
use trawl_api::NetworkTap;
use trawl_events::details::ObservationType;
use trawl_search::Filter;
use trawl_search::answer::{Coverage, PacketIndex};
use trawl_search::filter::IdPrefix;
use trawl_search::request::DEFAULT_LIMIT;

use super::cluster_routes::{AppState, page};
use super::respond;
use crate::cluster::LiveCluster;
use crate::cut;
use crate::html::{Level, Page, Tab, notice};
use crate::pages::search::packets::{self, Packets};
use crate::pages::search::{self, alerts, form, host, record, record_timeline, records};
use crate::search_form::{PageSearch, SearchForm, SearchPage};
use trawl_client::search::Client;
use trawl_client::search::completeness::{self, SearchOutcome};
use trawl_client::search::files::Files;
use trawl_client::search::packets::{Captures, PacketJudge};
use trawl_client::search::timeline::RecordTimeline;
use trawl_client::{Failure, Platform};

/// The answer to a search, as a page shows it.
struct PageAnswer {
    /// In place of the title of the page.
    title: Option<String>,
    /// What was searched, for the warnings.
    filter: Filter,
    coverage: Coverage,
    is_empty: bool,
    /// Warnings about a second search of the page.
    more_warnings: Vec<String>,
    content: Markup,
}

/// What the pages search.
#[derive(Clone, Copy)]
pub(super) enum Searched<'a> {
    Cluster(&'a LiveCluster),
    Files(&'a Files),
}

impl<'a> Searched<'a> {
    async fn search<T>(self, ask: impl AsyncFnOnce(Client<'_>) -> Result<T, Failure>) -> Result<T, Failure> {
        match self {
            Self::Cluster(cluster) => cluster.search(ask).await,
            Self::Files(files) => files.search(ask).await,
        }
    }

    async fn may_create(self) -> bool {
        match self {
            Self::Cluster(cluster) => cut::may_create(&cluster.connection).await,
            Self::Files(_) => true,
        }
    }

    fn platform(self) -> Platform {
        match self {
            Self::Cluster(cluster) => cluster.platform(),
            Self::Files(_) => Platform::Machine,
        }
    }

    fn state(self) -> Snapshots<'a> {
        let cluster = match self {
            Self::Cluster(cluster) => cluster,
            Self::Files(files) => {
                return Snapshots {
                    files: Some(files),
                    ..Snapshots::default()
                };
            }
        };
        let captures = cluster
            .captures
            .snapshot()
            .ok()
            .filter(|all| all.total_while_loading.is_none() && cluster.unlisted_sensors().is_empty());
        Snapshots {
            taps: cluster.tap_objects().ok(),
            captures: captures.map(|all| {
                all.items
                    .iter()
                    .map(|row| (row.name.clone(), row.state))
                    .collect()
            }),
            files: None,
        }
    }
}

/// What an answer is judged by: the taps and captures in the caches, where they are complete, or the files.
#[derive(Default)]
struct Snapshots<'a> {
    taps: Option<Vec<NetworkTap>>,
    captures: Option<Captures>,
    files: Option<&'a Files>,
}

impl Snapshots<'_> {
    fn judge<'a>(&'a self, index: &'a PacketIndex, now: Timestamp) -> PacketJudge<'a> {
        PacketJudge {
            index,
            taps: self.taps.as_deref(),
            captures: self.captures.as_ref(),
            files: self.files,
            now,
        }
    }
}

pub fn routes() -> Router<AppState> {
    Router::new()
        .route("/alerts", search_route(SearchPage::Alerts))
        .route("/host", search_route(SearchPage::Host))
        .route("/records", search_route(SearchPage::Records))
        .route("/record", search_route(SearchPage::Record))
        .route("/timeline", search_route(SearchPage::Timeline))
        .merge(super::packet_routes::routes())
}

/// Refuses a browser's prefetch, because the ledger would record a search that the user did not ask for.
pub(super) fn refuse_prefetch(headers: &HeaderMap) -> Option<Response> {
    headers
        .contains_key("sec-purpose")
        .then(|| (StatusCode::SERVICE_UNAVAILABLE, "Searches are not prefetched.\n").into_response())
}

fn search_route(shown: SearchPage) -> MethodRouter<AppState> {
    let handler = async move |State(cluster): State<AppState>, Query(parameters), headers: HeaderMap| {
        if let Some(refusal) = refuse_prefetch(&headers) {
            return refusal;
        }
        cluster.wait_until_loaded().await;
        let form = SearchForm::from_parameters(shown, parameters);
        let frame = |tab, title, content| page(&cluster, tab, title, content);
        respond(
            &search_page(Searched::Cluster(&cluster), &form, frame).await,
            false,
        )
    };
    get(handler)
}

/// `frame` puts the navigation around a title and a content.
pub(super) async fn search_page(
    searched: Searched<'_>,
    form: &SearchForm,
    frame: impl FnOnce(Tab, String, Markup) -> Page,
) -> Page {
    let (now, state) = (Timestamp::now(), searched.state());
    let taps = &state.taps;
    let mut request = form.search(now);
    let found = match &request {
        Ok(request) => find(searched, request, form, now).await,
        Err(_) => Ok(None),
    };
    if let Ok(Some(found @ PageAnswer { is_empty: true, .. })) = &found {
        let listed = taps.as_deref().or(state.files.map(|_| &[][..]));
        request = completeness::check_taps(&found.filter, &found.coverage, listed).and(request);
    }
    let (tab, mut title) = match (form.page, &request) {
        (_, Ok(PageSearch::Host(address, _))) => (Tab::Records, format!("Host {address}")),
        (SearchPage::Alerts, _) => (Tab::Alerts, "Alerts".into()),
        (SearchPage::Host, _) => (Tab::Records, "Host".into()),
        (SearchPage::Records, _) => (Tab::Records, "Records".into()),
        (SearchPage::Record, _) => (Tab::Records, "Record".into()),
        (SearchPage::Timeline, _) => (Tab::Records, "Timeline".into()),
    };
    let (status, content) = match &request {
        Err(invalid) => (StatusCode::BAD_REQUEST, form::problem(form.page, invalid)),
        Ok(request) => match found {
            Err(failure) => (StatusCode::BAD_GATEWAY, search::failed(form, &failure)),
            Ok(None) => {
                let (title, details) = match searched {
                    Searched::Cluster(_) => (
                        "There is no record with this ID.",
                        "It may be older than the retention, or not stored yet.",
                    ),
                    Searched::Files(_) => (
                        "The file has no record with this ID.",
                        "The IDs of a capture depend on the rules and on Suricata.",
                    ),
                };
                (
                    StatusCode::NOT_FOUND,
                    notice(Level::Unknown, title, html! { (details) }),
                )
            }
            Ok(Some(found)) => {
                let mut warnings = completeness::warnings_of(
                    state.files,
                    &SearchOutcome {
                        platform: searched.platform(),
                        filter: &found.filter,
                        coverage: &found.coverage,
                        taps: taps.as_deref(),
                        is_empty: found.is_empty,
                        now,
                    },
                );
                warnings.retain(|warning| !found.more_warnings.contains(warning));
                warnings.extend(found.more_warnings);
                title = found.title.unwrap_or(title);
                (
                    StatusCode::OK,
                    search::answer(form, request.filter(), &warnings, &found.content, now),
                )
            }
        },
    };
    let tap_names = Vec::from_iter(taps.iter().flatten().map(ResourceExt::name_any));
    let content = html! {
        @if form.page != SearchPage::Record || status != StatusCode::OK {
            (form::content(form, searched.platform(), &tap_names, request.as_ref().err()))
        }
        @if form.page == SearchPage::Alerts { (crate::pages::mutes::reminder(taps.as_deref().unwrap_or_default(), now)) }
        (content)
        @if let Searched::Files(files) = searched { (crate::pages::files::method(files)) }
    };
    frame(tab, title, content).with_status(status)
}

/// `None` when no record has the ID.
async fn find(
    searched: Searched<'_>,
    request: &PageSearch,
    form: &SearchForm,
    now: Timestamp,
) -> Result<Option<PageAnswer>, Failure> {
    Ok(Some(match request.clone() {
        PageSearch::Alerts(filter) => {
            let mut summary = searched
                .search(async |client| client.alerts(&filter).await)
                .await?;
            let (state, coverage, is_empty) =
                (searched.state(), summary.coverage.clone(), summary.total == 0);
            summary.coverage.blind_periods = completeness::blind_periods(&SearchOutcome {
                platform: searched.platform(),
                filter: &filter,
                coverage: &coverage,
                taps: state.taps.as_deref(),
                is_empty,
                now,
            });
            PageAnswer {
                title: None,
                more_warnings: Vec::new(),
                content: alerts::content(&summary, &state.judge(&summary.packets, now), form),
                is_empty,
                coverage,
                filter,
            }
        }
        PageSearch::Records(filter) => {
            let found = searched
                .search(async |client| client.records(&filter, DEFAULT_LIMIT).await)
                .await?;
            PageAnswer {
                title: None,
                more_warnings: Vec::new(),
                content: records::content(
                    &found,
                    &filter,
                    &searched.state().judge(&found.packets, now),
                    form,
                ),
                is_empty: found.observations.is_empty(),
                coverage: found.coverage,
                filter,
            }
        }
        PageSearch::Host(address, Filter { since, until, .. }) => {
            let summary = searched
                .search(async |client| client.host(address, since, until).await)
                .await?;
            PageAnswer {
                title: None,
                more_warnings: Vec::new(),
                content: host::content(&summary, &searched.state().judge(&summary.packets, now), form),
                is_empty: summary.connections.items.is_empty() && summary.alerts.items.is_empty(),
                coverage: summary.coverage,
                filter: Filter {
                    since,
                    until,
                    types: vec![ObservationType::Connection, ObservationType::Signature],
                    ..Filter::default()
                },
            }
        }
        PageSearch::Record(id, host) => return find_record(searched, id, host, form, now).await,
        PageSearch::Timeline(address, time) => {
            let ask = searched.search(async |client| RecordTimeline::of_host(&client, address, time).await);
            let (found, may_create) = tokio::join!(ask, searched.may_create());
            let (found, state) = (found?, searched.state());
            PageAnswer {
                title: None,
                more_warnings: Vec::new(),
                content: record_timeline::content(
                    &found,
                    &state.judge(found.packets(), now),
                    may_create.then(cut::new_nonce),
                ),
                is_empty: found.answer.entries.is_empty(),
                filter: found.scope(),
                coverage: found.answer.coverage,
            }
        }
    }))
}

async fn find_record(
    searched: Searched<'_>,
    id: IdPrefix,
    host: Option<IpAddr>,
    form: &SearchForm,
    now: Timestamp,
) -> Result<Option<PageAnswer>, Failure> {
    let (context, may_create) = tokio::join!(
        searched.search(async |client| client.context_by_prefix(id).await),
        searched.may_create()
    );
    let Some(context) = context? else {
        return Ok(None);
    };
    let found = searched
        .search(async |client| RecordTimeline::fetch(&client, &context, host).await)
        .await;
    let (state, nonce, mut more_warnings) = (searched.state(), cut::new_nonce(), Vec::new());
    let timeline = match &found {
        Ok(Some(found)) => {
            more_warnings = completeness::warnings_of(
                state.files,
                &SearchOutcome {
                    platform: searched.platform(),
                    filter: &found.scope(),
                    coverage: &found.answer.coverage,
                    taps: state.taps.as_deref(),
                    is_empty: false,
                    now,
                },
            );
            record_timeline::content(
                found,
                &state.judge(found.packets(), now),
                may_create.then_some(nonce),
            )
        }
        Ok(None) => Markup::default(),
        Err(failure) => record_timeline::failed(failure),
    };
    let judge = state.judge(&context.packets, now);
    let packets = match searched {
        Searched::Files(files) => packets::in_files(&context.observation, files),
        Searched::Cluster(cluster) => Packets {
            plan: &cut::plan(cluster, &context, None).await,
            stored: judge.judge(&context.observation),
            captures: &cluster.captures.snapshot(),
            has_context: found
                .as_ref()
                .is_ok_and(|found| found.as_ref().is_some_and(RecordTimeline::has_context)),
            may_create,
            nonce,
        }
        .content(&context, now),
    };
    Ok(Some(PageAnswer {
        title: Some(record::title(&context.observation)),
        content: record::content(&context, packets, &timeline, &judge, form),
        more_warnings,
        filter: completeness::scope_of(&context),
        is_empty: false,
        coverage: context.coverage,
    }))
}
