//! The routes that make a capture or a handover of a record.

use std::fs::File;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::post;
use axum::{Extension, Router};
use http::StatusCode;
use parking_lot::Mutex;
use serde::Deserialize;
use trawl_client::Failure;
use trawl_client::cli::PacketSource;
use trawl_search::filter::Id;

use super::cluster_routes::{AppState, page, to_capture};
use super::{file_attachment, respond};
use crate::cluster::LiveCluster;
use crate::cut;
use crate::handover::Handover;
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
        .route("/handover", post(hand_over))
        .route("/save-handover", post(save_handover))
        .layer(Extension(ReadyArchive::default()))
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

/// The newest handover archive with the ID of its record, until the user saves the archive.
type ReadyArchive = Arc<Mutex<Option<(Id, File)>>>;

/// Prepares the archive, and shows its warnings before the user saves it.
async fn hand_over(
    State(cluster): State<AppState>,
    Extension(ready): Extension<ReadyArchive>,
    Query(query): Query<CutQuery>,
) -> Response {
    let prepared = async {
        let (id, installation) = (cut::parse_id(&query.id)?, cluster.connection.reload()?);
        let request = Handover {
            cluster: &installation,
            downloader: &cluster.downloader,
            ledger: &cluster.ledger,
            id,
            nonce: query.nonce,
        };
        let contents = request.gather(|_| Ok(())).await?;
        let content = crate::pages::handover::content(
            &contents.caveats,
            &format!("save-handover?id={id}&nonce={}", query.nonce),
            &SearchForm::new(SearchPage::Record).with(Input::Id, id).link(),
        );
        let archive = contents.into_temporary_file()?;
        *ready.lock() = Some((id, archive));
        Ok(respond(
            &page(&cluster, Tab::Captures, "The archive is ready", content),
            false,
        ))
    };
    prepared
        .await
        .unwrap_or_else(|failure| query.refusal(&cluster, "No archive", &failure))
}

async fn save_handover(
    State(cluster): State<AppState>,
    Extension(ready): Extension<ReadyArchive>,
    Query(query): Query<CutQuery>,
) -> Response {
    let archive = ready
        .lock()
        .take_if(|(id, _)| cut::parse_id(&query.id).is_ok_and(|wanted| wanted == *id));
    match archive {
        Some((id, file)) => file_attachment(&format!("{}.tar", trawl_client::handover::name(id)), file),
        None => {
            let gone = Failure::new("the archive was already saved, or a later handover has replaced it");
            query.refusal(&cluster, "No archive", &gone.hint("hand the record over again"))
        }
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
