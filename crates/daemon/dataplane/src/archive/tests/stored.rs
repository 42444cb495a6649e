//! The resume states that earlier versions have written are read whole. The files are in `testing/fixtures/stored`.

use serde_json::{Value, json};
use trawl_fixtures::stored;

use crate::archive::resume::ResumeState;

/// An archiver takes a state that it cannot parse for an empty one, so no other test notices a change of the format.
#[test]
fn stored_states_keep_every_field() {
    for name in [
        "resume-v1/state.json",
        "0.4.0/archive/resume.json",
        "0.5.0/archive-variants/resume.json",
        "0.5.0/archive-variants/resume-urgent.json",
    ] {
        let mut released = stored::document(name);
        let state: ResumeState = serde_json::from_value(released.clone()).unwrap();
        // Only 0.4.0 uses this field.
        let contexts = released["contexts"].as_array_mut().unwrap().iter_mut();
        let groups = contexts.flat_map(|context| context["groups"].as_array_mut().unwrap());
        for group in groups.filter_map(Value::as_object_mut) {
            group.remove("initiatedFlows");
        }
        assert_eq!(json!(state), released, "{name}");
    }
}
