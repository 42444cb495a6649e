//! Pages in place of the bare answers with which axum rejects a request before it reaches a route.

use axum::body::to_bytes;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use maud::html;
use trawl_client::Failure;
use trawl_text::clean;

use super::respond;
use crate::html::{self, Page};

const MAX_MESSAGE_BYTES: usize = 64 << 10;
const QUERY_PREFIX: &str = "Failed to deserialize query string: ";
/// Messages of the deserializer, each with its meaning.
const PROBLEMS: [(&str, &str); 5] = [
    ("invalid digit", "must be a whole number"),
    ("cannot parse integer", "must be a whole number"),
    ("number too large", "is too large"),
    ("provided string was not", "must be true or false"),
    ("failed to parse", "must be a time such as 2026-03-01T08:05:00Z"),
];

pub async fn explain(response: Response) -> Response {
    let (status, type_) = (response.status(), response.headers().get(header::CONTENT_TYPE));
    let is_page = type_.is_some_and(|type_| type_.as_bytes().starts_with(b"text/html"));
    let allow = response.headers().get(header::ALLOW).cloned();
    let failure = match status {
        StatusCode::BAD_REQUEST if !is_page => {
            let text = to_bytes(response.into_body(), MAX_MESSAGE_BYTES).await;
            Failure::usage(describe(&String::from_utf8_lossy(&text.unwrap_or_default())))
                .hint("correct it, or go back")
        }
        StatusCode::METHOD_NOT_ALLOWED if !is_page => {
            Failure::usage("this address belongs to a button, and cannot be opened")
                .hint("nothing was done; go back and press the button")
        }
        _ => return response,
    };
    let content = html! { (html::failure(&failure)) p { a href="." { "First page" } } };
    let page = respond(
        &Page::new("Cannot open this page", content).with_status(status),
        false,
    );
    (allow.map(|allow| [(header::ALLOW, allow)]), page).into_response()
}

fn describe(rejection: &str) -> String {
    let text = clean(rejection.strip_prefix(QUERY_PREFIX).unwrap_or(rejection), 512);
    let known = text.split_once(": ").and_then(|(name, problem)| {
        let (_, meaning) = PROBLEMS.iter().find(|(start, _)| problem.starts_with(start))?;
        Some(format!("{name} {meaning}"))
    });
    format!("this address is not valid: {}", known.unwrap_or(text))
}
