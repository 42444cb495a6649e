//! The route that makes a capture of a record.

use axum::Router;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::post;
use http::StatusCode;
use serde::Deserialize;
use trawl_client::Failure;
use trawl_client::cli::PacketSource;

use super::cluster_routes::{AppState, page, to_capture};
use super::{handover_routes, respond};
use crate::cluster::LiveCluster;
use crate::cut;
use crate::html::Tab;
use crate::pages::search::packets;
use crate::search_form::{Input, SearchForm, SearchPage};

#[derive(Deserialize)]
struct CutQuery {
    id: String,
    nonce: u32,
    source: Option<PacketSource>,
}

pub fn routes() -> Router<AppState> {
    Router::new()
        .route("/cut", post(cut))
        .merge(handover_routes::routes())
}

async fn cut(State(cluster): State<AppState>, Query(query): Query<CutQuery>) -> Response {
    cluster.wait_until_loaded().await;
    let created = async {
        let id = cut::parse_id(&query.id)?;
        let plan = cut::plan(&cluster, &cut::record(&cluster, id).await?, query.source).await?;
        cut::create(&cluster, plan, cut::job_name("flow", id, query.nonce), None).await
    };
    match created.await {
        Ok(name) => to_capture(&name),
        Err(failure) => query.refusal(&cluster, "No capture", &failure),
    }
}

impl CutQuery {
    fn refusal(&self, cluster: &LiveCluster, title: &str, failure: &Failure) -> Response {
        let record = SearchForm::new(SearchPage::Record).with(Input::Id, &self.id);
        let page = page(
            cluster,
            Tab::Captures,
            title,
            packets::not_created(&record.link(), None, failure),
        );
        respond(&page.with_status(StatusCode::UNPROCESSABLE_ENTITY), false)
    }
}
