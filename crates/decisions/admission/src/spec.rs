//! Parses specs, with problems by field.

use serde::de::DeserializeOwned;
use serde_json::Value;
use trawl_api::FieldProblem;

use crate::findings::Findings;
use crate::{Kind, schema};

/// The spec of an object. Messages come from the schema, because those of the JSON library repeat values.
pub fn read<T: DeserializeOwned>(kind: Kind, object: &Value, findings: &mut Findings) -> Option<T> {
    let spec = &object["spec"];
    let path = match serde_path_to_error::deserialize(spec) {
        Ok(spec) => return Some(spec),
        Err(error) => error.path().to_string(),
    };
    let mut problems = schema::problems(kind, spec);
    if problems.is_empty() {
        problems.push(schema_problem(kind, &path));
    }
    problems.into_iter().for_each(|problem| findings.add(problem));
    None
}

/// The problem of a field that passes the schema and still cannot be parsed, such as a size that is no whole number.
fn schema_problem(kind: Kind, path: &str) -> FieldProblem {
    match schema::rule_at(kind, path) {
        Some(message) => FieldProblem {
            field: format!("spec.{path}"),
            message: message.into(),
        },
        None => FieldProblem {
            field: "spec".into(),
            message: format!("is not the spec of a {kind}; compare it with kubectl explain {kind}.spec"),
        },
    }
}

/// The spec of an object that is stored already, if it can still be read.
pub fn read_old<T: DeserializeOwned>(old: &Value) -> Option<T> {
    T::deserialize(&old["spec"]).ok()
}
