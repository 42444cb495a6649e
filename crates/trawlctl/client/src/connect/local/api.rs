//! Answers the requests that commands and pages send to an API server, and those for the files of a capture.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::Json;
use axum::body::Body;
use axum::extract::Query;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
use kube::Client;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio_util::io::ReaderStream;
use tower::ServiceBuilder;
use trawl_local::{FileHeader, MAX_JOBS, NAMESPACE, Part, Refusal, Reply, Request};

use super::{Local, Sensor, watch};
use crate::warnings;

/// In `details.kind`, this tells the refusal of a sensor from the refusal of an API server.
const REFUSER: &str = "trawl-standalone";
const CHUNK_BYTES: usize = 256 * 1024;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Parameters {
    field_selector: String,
    watch: bool,
    partial: bool,
    unverified: bool,
    pub resource_version: Option<u64>,
    pub timeout_seconds: Option<u64>,
    limit: Option<usize>,
    /// The last name of the previous page.
    r#continue: String,
}

impl Parameters {
    /// The fields of the selector with their values.
    fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.field_selector
            .split(',')
            .filter_map(|term| term.split_once('='))
    }

    pub fn selects(&self, object: &Value) -> bool {
        self.fields()
            .all(|(path, value)| path.split('.').fold(object, |parent, name| &parent[name]) == value)
    }

    /// The name, if the selector has one.
    pub fn name(&self) -> Option<&str> {
        self.fields()
            .find(|(path, _)| *path == "metadata.name")
            .map(|(_, name)| name)
    }
}

impl Local {
    pub fn client(&self) -> Client {
        let local = self.clone();
        let service = ServiceBuilder::new()
            .layer(warnings::print_layer())
            .service_fn(move |request| {
                let local = local.clone();
                async move { Ok::<_, Infallible>(local.route(request).await.unwrap_or_else(refuse)) }
            });
        Client::new(service, NAMESPACE)
    }

    async fn route(&self, request: http::Request<kube::client::Body>) -> Result<Response, Refusal> {
        let (head, body) = request.into_parts();
        let parameters = Query::<Parameters>::try_from_uri(&head.uri);
        let Query(parameters) =
            parameters.map_err(|error| Refusal::new(Refusal::INVALID, error.body_text()))?;
        let body = body.collect_bytes().await.unwrap_or_default();
        let body = || serde_json::from_slice::<Value>(&body);
        let path = head.uri.path();
        let path = path
            .split_once("/namespaces/local/")
            .map_or(path, |(_, rest)| rest);
        let request = match (head.method.as_str(), &Vec::from_iter(path.split('/'))[..]) {
            ("GET", [plural]) if parameters.watch => {
                return Ok(watch::start(self.clone(), plural.to_string(), parameters));
            }
            ("GET", [plural]) => return self.list(plural, &parameters).await,
            ("GET", [plural, name]) => return self.get(plural, name).await,
            ("GET", ["capturejobs", name, leaf]) => return self.file(name, leaf, &parameters).await,
            // A user who has reached the sensor may send every request.
            ("POST", [.., "selfsubjectaccessreviews"]) => {
                return Ok(Json(json!({"spec": {}, "status": {"allowed": true}})).into_response());
            }
            ("POST", ["capturejobs"]) => Request::CreateJob { job: body()? },
            ("PATCH", ["capturejobs", name]) => Request::PatchJob {
                name: name.to_string(),
                patch: body()?,
            },
            ("DELETE", ["capturejobs", name]) => Request::DeleteJob {
                name: name.to_string(),
            },
            ("PATCH", ["networktaps", name]) => Request::PatchTap {
                name: name.to_string(),
                patch: body()?,
            },
            _ => return Err(needs_cluster()),
        };
        Ok(respond(self.ask_owner(&request).await?.0))
    }

    /// All objects of a kind that has few.
    pub(super) async fn objects(&self, plural: &str) -> Result<Vec<Value>, Refusal> {
        match plural {
            "networktaps" => Ok(futures::future::join_all(self.sensors.iter().map(Sensor::tap)).await),
            "capturepolicies" => self.collect(&Request::Policies).await,
            "portmirrors" => Ok(Vec::new()),
            _ => Err(needs_cluster()),
        }
    }

    async fn collect(&self, request: &Request) -> Result<Vec<Value>, Refusal> {
        let replies = self.ask_all::<Vec<Value>>(request).await?;
        Ok(replies.into_iter().flatten().collect())
    }

    pub(super) async fn job_versions(
        &self,
        parameters: &Parameters,
    ) -> Result<BTreeMap<String, u64>, Refusal> {
        let name = parameters.name().map(Into::into);
        let replies = self
            .ask_all::<BTreeMap<_, _>>(&Request::JobVersions { name })
            .await?;
        Ok(replies.into_iter().flatten().collect())
    }

    /// The jobs that exist among these.
    pub(crate) async fn jobs(&self, names: &[String]) -> Result<Vec<Value>, Refusal> {
        let mut jobs = Vec::new();
        for names in names.chunks(MAX_JOBS) {
            jobs.extend(self.collect(&Request::Jobs { names: names.into() }).await?);
        }
        Ok(jobs)
    }

    async fn list(&self, plural: &str, parameters: &Parameters) -> Result<Response, Refusal> {
        let (version, mut next) = (watch::present_version(), None);
        let mut items = if plural == "capturejobs" {
            let names = self.job_versions(parameters).await?.into_keys();
            let names = names.filter(|name| *name > parameters.r#continue);
            let names = Vec::from_iter(names.take(parameters.limit.unwrap_or(usize::MAX)));
            next = names
                .last()
                .filter(|_| Some(names.len()) == parameters.limit)
                .cloned();
            self.jobs(&names).await?
        } else {
            self.objects(plural).await?
        };
        items.retain(|object| parameters.selects(object));
        let metadata = json!({"resourceVersion": version.to_string(), "continue": next});
        Ok(Json(json!({"metadata": metadata, "items": items})).into_response())
    }

    async fn get(&self, plural: &str, name: &str) -> Result<Response, Refusal> {
        let objects = match plural {
            "capturejobs" => self.jobs(&[name.into()]).await?,
            _ => self.objects(plural).await?,
        };
        let found = objects
            .into_iter()
            .find(|object| object["metadata"]["name"] == name);
        let found = found
            .ok_or_else(|| Refusal::new(Refusal::NOT_FOUND, format!("{plural} \"{name}\" not found")))?;
        Ok(Json(found).into_response())
    }

    async fn file(&self, name: &str, leaf: &str, parameters: &Parameters) -> Result<Response, Refusal> {
        let part = match leaf {
            "download" if !parameters.unverified => Part::Capture,
            "manifest" if !parameters.unverified => Part::Manifest,
            _ => return Err(needs_cluster()),
        };
        let request = Request::File {
            name: name.into(),
            part,
            partial: parameters.partial,
        };
        let (reply, bytes) = self.ask_owner(&request).await?;
        let FileHeader { size, sha256 } = serde_json::from_value(reply.value)?;
        let headers = [
            (header::CONTENT_LENGTH.as_str(), size.to_string()),
            (crate::download::SHA256_HEADER, sha256),
        ];
        Ok((
            headers,
            Body::from_stream(ReaderStream::with_capacity(bytes, CHUNK_BYTES)),
        )
            .into_response())
    }
}

fn needs_cluster() -> Refusal {
    Refusal::new(
        Refusal::UNSUPPORTED,
        "that needs a cluster, and trawlctl is using the sensor of this machine",
    )
}

fn respond(Reply { value, warnings }: Reply) -> Response {
    let mut response = Json(value).into_response();
    for warning in warnings {
        let text = warning.replace(|letter: char| !letter.is_ascii() || letter.is_control(), "?");
        if let Ok(value) = HeaderValue::try_from(format!("299 - {text:?}")) {
            response.headers_mut().append(header::WARNING, value);
        }
    }
    response
}

/// A `Status` of Kubernetes.
pub(super) fn status(Refusal { code, message }: &Refusal) -> Value {
    let reason = match *code {
        Refusal::NOT_FOUND => "NotFound",
        Refusal::CONFLICT => "AlreadyExists",
        _ => "",
    };
    json!({"status": "Failure", "code": code, "reason": reason, "message": message, "details": {"kind": REFUSER}})
}

fn refuse(refusal: Refusal) -> Response {
    let code = StatusCode::from_u16(refusal.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (code, Json(status(&refusal))).into_response()
}

/// The message, if the error comes from a sensor of this machine. Advice about a cluster would mislead then.
pub fn refusal_in(error: &kube::Error) -> Option<&str> {
    let kube::Error::Api(status) = error else {
        return None;
    };
    (status.details.as_ref()?.kind == REFUSER).then_some(&status.message)
}
