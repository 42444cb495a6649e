//! The REST interface of the stand-in.

use anyhow::{Result, anyhow, bail};
use base64::prelude::*;
use bytes::Bytes;
use http::request::Parts;
use http::{Request, Response, StatusCode, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::device::{NO_PERMISSION, NO_SUCH_ITEM, Row, has_value, is_item, is_singleton, latin1};
use super::{BRIDGE_PORT, Device, Fault, Quirk, RULE, Shared, console};

const BAD_IDENTIFIER: &str = "missing or invalid resource identifier";

/// Status code and body.
type Answer = (u16, Vec<u8>);

pub async fn serve(stream: TcpStream, device: Shared) -> Result<()> {
    let acceptor = TlsAcceptor::from(device.lock().keys.tls.clone());
    let stream = TokioIo::new(acceptor.accept(stream).await?);
    Ok(http1::Builder::new()
        .serve_connection(stream, service_fn(|request| respond(request, device.clone())))
        .await?)
}

async fn respond(request: Request<Incoming>, device: Shared) -> Result<Response<Full<Bytes>>> {
    let (request, body) = request.into_parts();
    let body = Limited::new(body, 64 << 10)
        .collect()
        .await
        .map_err(|error| anyhow!(error))?
        .to_bytes();
    let answer = authenticate_and_run(&mut device.lock(), &request, &body);
    let (status, body) = match answer {
        Ok(answer) => answer,
        Err(Fault::Answer(body)) => (200, body),
        Err(Fault::Error(text)) if text == NO_SUCH_ITEM => error(404, None),
        Err(Fault::Error(text)) => error(if text == NO_PERMISSION { 500 } else { 400 }, Some(&text)),
        Err(Fault::Hang) => std::future::pending().await,
        Err(Fault::Disconnect) => bail!("a fault closes the connection"),
    };
    Ok(Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, "application/json")
        .body(body.into())?)
}

fn authenticate_and_run(device: &mut Device, request: &Parts, body: &[u8]) -> Result<Answer, Fault> {
    let Some(path) = request
        .uri
        .path()
        .strip_prefix("/rest/")
        .filter(|_| device.model.is_at_least(7, 1))
    else {
        return Ok((
            200,
            b"<!DOCTYPE html><title>RouterOS router configuration page</title>".into(),
        ));
    };
    if !basic_credentials(request).is_some_and(|Credentials { username, password }| {
        device.login(&username) && password == device.keys.password
    }) {
        return Ok(if device.has(Quirk::EmptyUnauthorized) {
            (401, Vec::new())
        } else {
            error(401, None)
        });
    }
    let arguments = arguments(request, body).ok_or(Fault::error("Invalid JSON"))?;
    match (request.method.as_str(), path, arguments.get("script")) {
        ("HEAD", ..) => Ok(error(501, None)),
        // Errors of a script come with a 200.
        ("POST", "execute", Some(script)) => Ok(encode(
            200,
            json!({"ret": console::run(device, script)?.trim_end()}),
        )),
        (method, ..) => run(
            device,
            method,
            &Vec::from_iter(path.trim_end_matches('/').split('/').map(decode)),
            arguments,
        ),
    }
}

fn run(device: &mut Device, method: &str, path: &[String], mut arguments: Row) -> Result<Answer, Fault> {
    let unknown = |word: &str| Fault::error(format!("no such command or directory ({word})"));
    let (menu, rest) = device.menu(path).map_err(unknown)?;
    let find = |rows: Vec<Row>, item: &str| rows.into_iter().find(|row| is_item(row, item));
    let value = match (method, &Vec::from_iter(rest.iter().map(String::as_str))[..]) {
        ("GET", []) if is_singleton(menu) => json!(print(device, menu, arguments)?.pop()),
        ("GET", []) | ("POST", ["print"]) => json!(print(device, menu, arguments)?),
        ("GET", [id]) if id.starts_with('*') => {
            json!(find(device.print(menu)?, id).ok_or(Fault::error(NO_SUCH_ITEM))?)
        }
        ("GET", [name]) => json!(find(device.print(menu)?, name).ok_or(unknown(name))?),
        ("POST", ["set"]) => {
            let items = arguments
                .remove(".id")
                .or(arguments.remove("numbers"))
                .ok_or(Fault::error(BAD_IDENTIFIER))?;
            items
                .split(',')
                .try_for_each(|item| device.set(menu, item, &arguments))?;
            json!([])
        }
        ("PATCH", [item]) => {
            patch(device, menu, item, &arguments)?;
            json!(find(device.rows(menu)?, item))
        }
        ("PUT", []) if menu == RULE => return Ok(encode(201, json!(device.add_rule(&arguments)?))),
        ("DELETE", [item]) if [RULE, BRIDGE_PORT].contains(&menu) => {
            return device.remove(menu, item).map(|()| (204, Vec::new()));
        }
        ("DELETE", [_]) => return Ok(error(406, Some("no such command or directory (remove)"))),
        (_, rest) => return Err(unknown(rest.first().unwrap_or(&"add"))),
    };
    Ok(encode(200, value))
}

fn print(device: &mut Device, menu: &str, mut filter: Row) -> Result<Vec<Row>, Fault> {
    let (proplist, query) = (
        filter.remove(".proplist"),
        filter.remove(".query").unwrap_or_default(),
    );
    let mut rows = device.print(menu)?;
    rows.retain(|row| {
        filter
            .iter()
            .all(|(property, value)| has_value(row, property, value))
            && matches_query(row, &query)
    });
    if let Some(list) = proplist {
        let is_kept = |property: &str| {
            list.split(',').any(|listed| listed == property)
                || property == ".id" && !device.has(Quirk::NoIdInProplist)
        };
        rows.iter_mut()
            .for_each(|row| row.retain(|property, _| is_kept(property)));
    }
    Ok(rows)
}

/// A query works on a stack, all of which must be true in the end.
fn matches_query(row: &Row, query: &str) -> bool {
    let mut stack = Vec::new();
    for word in query.split_terminator(',') {
        let mut pop = || stack.pop().unwrap_or(true);
        let value = match (word, word.split_once('=')) {
            ("#|", _) => pop() | pop(),
            ("#&", _) => pop() & pop(),
            ("#!", _) => !pop(),
            (_, Some((property, value))) => has_value(row, property, value),
            (property, None) => row.contains_key(property),
        };
        stack.push(value);
    }
    !stack.contains(&false)
}

fn patch(device: &mut Device, menu: &str, item: &str, values: &Row) -> Result<(), Fault> {
    let is_name = !item.starts_with('*');
    if is_name && device.has(Quirk::NoPatchByName) {
        return Err(Fault::error(BAD_IDENTIFIER));
    }
    match device.set(menu, item, values) {
        // RouterOS blames the name for an unknown argument.
        Err(Fault::Error(text)) if is_name && text.starts_with("unknown parameter") => {
            Err(Fault::error(BAD_IDENTIFIER))
        }
        result => result,
    }
}

struct Credentials {
    username: String,
    password: String,
}

fn basic_credentials(request: &Parts) -> Option<Credentials> {
    let encoded = request
        .headers
        .get(header::AUTHORIZATION)?
        .to_str()
        .ok()?
        .strip_prefix("Basic ")?;
    let decoded = String::from_utf8(BASE64_STANDARD.decode(encoded).ok()?).ok()?;
    decoded.split_once(':').map(|(username, password)| Credentials {
        username: username.into(),
        password: password.into(),
    })
}

/// Of the query string and the body.
fn arguments(request: &Parts, body: &[u8]) -> Option<Row> {
    fn text(value: &Value) -> String {
        match value {
            Value::Array(items) => Vec::from_iter(items.iter().map(text)).join(","),
            other => other.as_str().map_or_else(|| other.to_string(), str::to_owned),
        }
    }
    let body: Map<_, _> = if body.is_empty() {
        Map::new()
    } else {
        serde_json::from_slice(body).ok()?
    };
    let query = request
        .uri
        .query()
        .unwrap_or_default()
        .split('&')
        .filter_map(|pair| pair.split_once('='));
    Some(
        query
            .map(|(key, value)| (decode(key), decode(value)))
            .chain(body.into_iter().map(|(key, value)| (key, text(&value))))
            .collect(),
    )
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into()
}

fn encode(status: u16, body: Value) -> Answer {
    (status, latin1(&body.to_string()))
}

fn error(status: u16, detail: Option<&str>) -> Answer {
    let mut body = json!({"error": status, "message": StatusCode::from_u16(status).expect("a status").canonical_reason()});
    if let Some(detail) = detail {
        body["detail"] = detail.into();
    }
    encode(status, body)
}
