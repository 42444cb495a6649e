//! Legal holds.

use serde_json::{Value, json};
use trawl_api::LegalHold;
use trawl_api::names::LEGAL_HOLD_ANNOTATION;

use super::common::*;
use crate::*;

const FIELD: &str = "metadata.annotations[trawl.cloud/legal-hold]";
const HOLD: &str = r#"{"by": "mallory", "reason": "case 17", "until": "2027-01-01T00:00:00Z"}"#;

fn job() -> Value {
    stored("capturejob-manual")
}

fn held(text: &str) -> Value {
    annotated(job(), LEGAL_HOLD_ANNOTATION, text)
}

#[test]
fn placing_changing_and_lifting_need_the_permission_and_are_recorded() {
    let longer = held(&HOLD.replace("2027", "2028"));
    for request in [
        update(job(), held(HOLD)),
        update(held(HOLD), longer),
        update(held(HOLD), job()),
    ] {
        let request = mutated(request);
        assert_eq!(required_permission(&request), Some(Permission::LEGAL_HOLD));
        must_refuse(
            &rules(),
            &as_administrator(request.clone()),
            FIELD,
            "update on capturejobs/legalhold",
        );
        assert_eq!(
            must_admit(&rules(), &permitted(request)).action,
            Some(Action::RetentionChange)
        );
    }
    must_refuse(
        &rules(),
        &mutated(create(held(HOLD))),
        FIELD,
        "update on capturejobs/legalhold",
    );
    assert_eq!(
        required_permission(&mutated(update(held(HOLD), held(HOLD)))),
        None
    );
}

#[test]
fn hold_names_the_authenticated_user() {
    let request = permitted(update(job(), held(HOLD)));
    must_refuse(&rules(), &request, FIELD, "by must be the authenticated user");
    let job = mutated(request).object.unwrap();
    assert_eq!(
        LegalHold::parse(legal_hold::text(&job).unwrap()).unwrap().by,
        USER
    );
}

#[test]
fn invalid_and_late_holds_are_refused() {
    for (text, words) in [
        ("true".into(), "must be JSON"),
        (HOLD.replace("until", "till"), "must be JSON"),
        (HOLD.replace("case 17", " "), "1 to 256 bytes"),
        (HOLD.replace("case 17", &"x".repeat(257)), "1 to 256 bytes"),
        (HOLD.replace("2027", "2025"), "in the future"),
    ] {
        must_refuse(
            &rules(),
            &permitted(mutated(update(job(), held(&text)))),
            FIELD,
            words,
        );
    }
    for change in [
        json!({"status": {"phase": "Expired"}}),
        json!({"metadata": {"deletionTimestamp": "2026-09-01T00:00:00Z"}}),
    ] {
        let request = mutated(update(with(job(), change), held(HOLD)));
        must_refuse(&rules(), &permitted(request), FIELD, "cannot be set");
    }
}

#[test]
fn held_job_cannot_be_deleted_before_the_hold_ends() {
    must_refuse(
        &rules(),
        &permitted(delete(held(HOLD))),
        FIELD,
        "held until 2027-01-01T00:00:00Z",
    );
    must_admit(&rules(), &delete(held(&HOLD.replace("2027", "2025"))));
}
