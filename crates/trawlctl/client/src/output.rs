//! Printing to standard output: lines, JSON and YAML.

use std::fmt::Display;
use std::io::{self, Write};
use std::ops::ControlFlow;

use serde::Serialize;
use serde_json::json;

use crate::Failure;

/// Prints one line for the user.
pub type Show = fn(&str) -> Result<(), Failure>;

/// Prints `text` and a line end. A closed pipe is no failure.
pub fn line(text: &str) -> Result<(), Failure> {
    line_while_open(text).map(drop)
}

/// Like [`line()`], for a command that must end when its reader has: `Break` at a closed pipe.
pub fn line_while_open(text: &str) -> Result<ControlFlow<()>, Failure> {
    let mut out = io::stdout().lock();
    match writeln!(out, "{text}").and_then(|()| out.flush()) {
        Ok(()) => Ok(ControlFlow::Continue(())),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(ControlFlow::Break(())),
        Err(error) => Err(Failure::new(format!("cannot write to standard output: {error}"))),
    }
}

/// Prints a line on standard error. Unlike `eprintln!`, it does not panic at a closed pipe.
pub fn note(text: &str) {
    let _ = writeln!(io::stderr(), "{text}");
}

/// Prints each warning as a [`note`].
pub fn warn(warnings: impl IntoIterator<Item = impl Display>) {
    for warning in warnings {
        note(&format!("warning: {warning}"));
    }
}

/// Asks a question on standard error, and reads whether the answer is yes.
pub fn confirm(question: &str) -> Result<bool, Failure> {
    let mut answer = String::new();
    write!(io::stderr(), "{question} [y/N] ")
        .and_then(|()| io::stdin().read_line(&mut answer))
        .map_err(|error| Failure::new(format!("cannot read the confirmation: {error}")))?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

pub fn json<T: Serialize>(value: &T) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value);
    line(&text.map_err(|error| Failure::new(format!("cannot write JSON: {error}")))?)
}

pub fn yaml<T: Serialize>(value: &T) -> Result<(), Failure> {
    // Through JSON, so that both forms show the same field names and values.
    let value =
        serde_json::to_value(value).map_err(|error| Failure::new(format!("cannot write YAML: {error}")))?;
    let text = serde_saphyr::to_string(&value);
    line(
        text.map_err(|error| Failure::new(format!("cannot write YAML: {error}")))?
            .trim_end(),
    )
}

/// `items` as a Kubernetes List.
pub fn list<T: Serialize>(items: &[T]) -> serde_json::Value {
    json!({"apiVersion": "v1", "kind": "List", "items": items})
}
