//! Problems and warnings about one request.

use trawl_api::FieldProblem;

/// Longest warning, in bytes: the API server cuts what is longer.
pub const MAX_WARNING_BYTES: usize = 256;

/// Most warnings in one response.
const MAX_WARNINGS: usize = 64;

/// Problems and warnings, without duplicates.
#[derive(Debug, Default)]
pub struct Findings {
    /// In the order in which they were found.
    pub problems: Vec<FieldProblem>,
    pub warnings: Vec<String>,
}

impl Findings {
    /// Adds a problem, once.
    pub fn problem(&mut self, field: impl Into<String>, message: impl Into<String>) {
        self.add(FieldProblem {
            field: field.into(),
            message: message.into(),
        });
    }

    /// Adds a problem unless it is there already.
    pub fn add(&mut self, problem: FieldProblem) {
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
        }
    }

    /// Replaces all problems of a field with one.
    pub fn replace(&mut self, field: &str, message: impl Into<String>) {
        self.problems.retain(|problem| problem.field != field);
        self.problem(field, message);
    }

    /// Whether no problem was found.
    pub fn is_admitted(&self) -> bool {
        self.problems.is_empty()
    }

    /// Whether a problem of exactly this field was found.
    pub fn has(&self, field: &str) -> bool {
        self.problems.iter().any(|problem| problem.field == field)
    }

    /// Adds a warning about a field, once.
    pub fn warn(&mut self, field: &str, message: &str) {
        let mut text = format!("{field}: {message}");
        if text.len() > MAX_WARNING_BYTES {
            let end = text.floor_char_boundary(MAX_WARNING_BYTES - 3);
            text.truncate(end);
            text.push_str("...");
        }
        if self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(&text) {
            self.warnings.push(text);
        }
    }
}
