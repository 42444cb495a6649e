//! As much of S3 as a ledger needs, on the loopback interface. The `store` tests use a real server.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use parking_lot::Mutex;
use serde_json::json;
use trawl_fixtures::stored;
use trawl_store::Store;

type Objects = Arc<Mutex<BTreeMap<String, Bytes>>>;

/// A bucket with a copy of stored objects.
pub struct TestBucket {
    pub objects: Objects,
    pub credentials: tempfile::TempDir,
    pub endpoint: String,
}

impl TestBucket {
    pub async fn with(fixture: &str) -> Self {
        let (root, objects) = (stored::path(fixture), Objects::default());
        for file in stored::files(&root) {
            let bytes = fs::read(root.join(&file)).unwrap();
            objects.lock().insert(file.display().to_string(), bytes.into());
        }
        let credentials = tempfile::tempdir().unwrap();
        for file in ["access-key-id", "secret-access-key"] {
            fs::write(credentials.path().join(file), "test").unwrap();
        }
        let routes = axum::Router::new()
            .route("/ledger", get(list))
            .route("/ledger/", get(list))
            .route("/ledger/{*key}", get(read).put(create))
            .with_state(Arc::clone(&objects));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, routes).into_future());
        Self {
            objects,
            credentials,
            endpoint,
        }
    }

    /// For a trawlctl that runs in the directory of the credentials.
    pub fn arguments(&self) -> String {
        format!("--endpoint {} --bucket ledger --credentials-dir .", self.endpoint)
    }

    pub fn store(&self) -> Store {
        let s3 =
            json!({"endpoint": self.endpoint, "bucket": "ledger", "region": "us-east-1", "allowHttp": true});
        let config = serde_json::from_value(json!({"profile": "ledger", "backend": {"s3": s3}})).unwrap();
        Store::open(&config, self.credentials.path()).unwrap()
    }
}

async fn list(State(objects): State<Objects>, Query(query): Query<BTreeMap<String, String>>) -> String {
    let (root, item) = match query.contains_key("versions") {
        true => ("ListVersionsResult", "Version"),
        false => ("ListBucketResult", "Contents"),
    };
    let mut xml = format!("<{root}><IsTruncated>false</IsTruncated>");
    for (key, bytes) in objects.lock().iter() {
        if key.starts_with(&query["prefix"]) && Some(key) > query.get("start-after") {
            xml += &format!(
                "<{item}><Key>{key}</Key><VersionId>1</VersionId><Size>{}</Size>\
                 <LastModified>2026-01-01T00:00:00Z</LastModified></{item}>",
                bytes.len()
            );
        }
    }
    format!("{xml}</{root}>")
}

async fn read(
    State(objects): State<Objects>,
    Path(key): Path<String>,
    Query(query): Query<BTreeMap<String, String>>,
) -> Response {
    if query.contains_key("retention") {
        let until = "<RetainUntilDate>2027-01-01T00:00:00Z</RetainUntilDate>";
        return format!("<Retention><Mode>COMPLIANCE</Mode>{until}</Retention>").into_response();
    }
    let headers = [
        ("etag", "\"1\""),
        ("last-modified", "Thu, 01 Jan 2026 00:00:00 GMT"),
    ];
    let found = objects.lock().get(&key).map(|bytes| (headers, bytes.clone()));
    found.ok_or(StatusCode::NOT_FOUND).into_response()
}

async fn create(State(objects): State<Objects>, Path(key): Path<String>, bytes: Bytes) -> StatusCode {
    let mut objects = objects.lock();
    if objects.contains_key(&key) {
        return StatusCode::PRECONDITION_FAILED;
    }
    objects.insert(key, bytes);
    StatusCode::OK
}
