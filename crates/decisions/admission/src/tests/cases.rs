//! What `lint` says without a cluster is what the API server says: the table that the API server is tested with.

use trawl_api::FieldProblem;
use trawl_fixtures::cases::{self, Case};

use super::common::*;
use crate::lint::document;
use crate::{Verdict, schema};

/// A problem of the field that the case is about.
fn names_the_field(case: &Case, problems: &[FieldProblem]) {
    assert!(
        problems.iter().any(|p| p.field.starts_with(case.field)),
        "{} {}: expected {}, got {problems:?}",
        case.sample,
        case.patch,
        case.field
    );
}

/// No problem but for templates, which the API server cannot compile.
fn is_sound(case: &Case, problems: &[FieldProblem]) {
    let others = problems
        .iter()
        .filter(|p| p.field != "spec.capture.filterTemplate");
    assert_eq!(others.count(), 0, "{} {}: {problems:?}", case.sample, case.patch);
}

/// The verdict about the update of a case.
fn updated(case: &Case) -> Verdict {
    let old = stored(case.sample);
    let mut object = with(old.clone(), case.patch.clone());
    schema::complete(kind_of(&object), &mut object["spec"]);
    judged(&rules(), &as_administrator(update(old, object)))
}

#[test]
fn objects_invalid_on_create_have_a_problem_of_that_field() {
    let mut checked = 0;
    for case in cases::refused_on_create() {
        let report = document(&rules(), &cases::patched(&case));
        checked += 1;
        names_the_field(&case, &report.problems);
        for problem in &report.problems {
            assert!(
                !problem.message.is_empty() && problem.message.len() < 700,
                "{problem}"
            );
        }
    }
    assert!(checked >= 150, "only {checked} cases");
}

#[test]
fn objects_valid_on_create_fail_only_for_templates() {
    for case in cases::allowed_on_update() {
        is_sound(&case, &document(&rules(), &cases::patched(&case)).problems);
    }
}

#[test]
fn updates_invalid_for_the_api_server_are_denied() {
    for case in cases::refused_on_update() {
        names_the_field(&case, &updated(&case).problems);
    }
}

#[test]
fn valid_updates_are_denied_only_for_templates() {
    for case in cases::allowed_on_update() {
        is_sound(&case, &updated(&case).problems);
    }
}
