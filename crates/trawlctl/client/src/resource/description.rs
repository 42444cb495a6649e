use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::Timestamp;
use trawl_coverage::Problem;
use trawl_text::clean;

use trawl_view::table::age;

use crate::Platform;

/// Longest value that is shown, in bytes: longer than any that Trawl writes.
const MAX_VALUE_BYTES: usize = 2048;
/// Column of the values.
const VALUES_AT: usize = 18;

/// Lines of names and values, in groups.
#[derive(Debug)]
pub struct Description {
    /// The first one has no name.
    sections: Vec<Section>,
    conditions: Vec<ConditionLine>,
    now: Timestamp,
}

#[derive(Debug, Default)]
pub struct Section {
    pub name: Option<String>,
    /// Names with their values.
    pub fields: Vec<(String, String)>,
}

#[derive(Debug)]
pub struct ConditionLine {
    pub condition: Condition,
    /// Whether it is of an older generation.
    pub is_stale: bool,
}

impl ConditionLine {
    /// The message, with a note if it is stale.
    pub fn message(&self) -> String {
        let stale = if self.is_stale {
            " (of an older generation)"
        } else {
            ""
        };
        format!("{}{stale}", self.condition.message)
    }
}

impl Description {
    /// An empty sheet that is read at `now`.
    pub fn new(now: Timestamp) -> Self {
        Self {
            sections: vec![Section::default()],
            conditions: Vec::new(),
            now,
        }
    }

    /// Starts the section `name`.
    pub fn section(&mut self, name: &str) -> &mut Self {
        self.sections.push(Section {
            name: Some(name.into()),
            fields: Vec::new(),
        });
        self
    }

    /// Adds a name with its value. Control characters are removed from the value.
    pub fn field(&mut self, name: &str, value: impl ToString) -> &mut Self {
        if let Some(section) = self.sections.last_mut() {
            section
                .fields
                .push((name.into(), clean(&value.to_string(), MAX_VALUE_BYTES)));
        }
        self
    }

    /// Adds a name with its value, or a dash.
    pub fn optional<T: ToString>(&mut self, name: &str, value: Option<T>) -> &mut Self {
        self.field(name, trawl_view::table::or_dash(value))
    }

    /// Adds a name with its value or a dash, unless the platform is one machine.
    pub fn of_cluster<T: ToString>(&mut self, platform: Platform, name: &str, value: Option<T>) -> &mut Self {
        match platform {
            Platform::Cluster => self.optional(name, value),
            Platform::Machine => self,
        }
    }

    /// Adds a time, with how long ago or how far ahead it is.
    pub fn time(&mut self, name: &str, time: &Option<Time>) -> &mut Self {
        let now = self.now;
        let text = time.as_ref().map(|Time(then)| {
            if *then > now {
                format!("{then} (in {})", age(now, *then))
            } else {
                format!("{then} ({} ago)", age(*then, now))
            }
        });
        self.optional(name, text)
    }

    /// Adds each problem under its severity, and the effect and remedy of each kind once.
    pub fn problems(&mut self, problems: &[Problem], platform: Platform) -> &mut Self {
        for same in problems.chunk_by(|a, b| a.kind == b.kind) {
            for problem in same {
                self.field(problem.severity().as_str(), problem);
            }
            self.field("  Effect", platform.effect(same[0].kind))
                .field("  Remedy", platform.remedy(same[0].kind));
        }
        self
    }

    /// Adds the conditions, which come last; those of an older generation are marked.
    pub fn conditions(&mut self, conditions: &[Condition], generation: Option<i64>) -> &mut Self {
        self.conditions
            .extend(conditions.iter().map(|condition| ConditionLine {
                is_stale: condition.observed_generation != generation,
                condition: condition.clone(),
            }));
        self
    }

    pub fn sections(&self) -> &[Section] {
        &self.sections
    }

    pub fn condition_lines(&self) -> &[ConditionLine] {
        &self.conditions
    }

    /// All lines.
    pub fn text(&self) -> String {
        let mut lines = Vec::new();
        for Section { name, fields } in &self.sections {
            lines.extend(name.iter().map(|name| format!("{name}:")));
            let indent = if name.is_some() { "  " } else { "" };
            for (name, value) in fields {
                lines.push(format!("{:<VALUES_AT$} {value}", format!("{indent}{name}:")));
            }
        }
        if !self.conditions.is_empty() {
            lines.push("Conditions:".into());
        }
        for line in &self.conditions {
            let Condition {
                type_,
                status,
                reason,
                ..
            } = &line.condition;
            let text = format!("{type_:<20} {status:<8} {reason:<20} {}", line.message());
            lines.push(format!("  {}", clean(&text, MAX_VALUE_BYTES)));
        }
        Vec::from_iter(lines.iter().map(|line| line.trim_end())).join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stand_in_one_column_and_cannot_steer_the_terminal() {
        let now: Timestamp = "2026-03-01T12:00:00Z".parse().expect("time");
        let mut description = Description::new(now);
        description.field("Name", "x\u{1b}[2Jy");
        description.section("Result").optional("Packets", None::<i64>);
        description.time("Ends", &Some(Time("2026-03-01T12:01:00Z".parse().expect("time"))));
        assert_eq!(
            description.text(),
            "Name:              x [2Jy\nResult:\n  Packets:         -\n  Ends:            2026-03-01T12:01:00Z (in 60s)"
        );
    }
}
