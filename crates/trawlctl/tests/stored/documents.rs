//! API objects, configuration files, observations and the spool of alerts.

use kube::CustomResourceExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trawl_api::names::FLOW_ANNOTATION;
use trawl_api::{CaptureJob, CapturePolicy, Kind, NetworkTap, PortMirror, Reason};
use trawl_config::installation::Installation;
use trawl_events::Observation;
use trawl_events::event::Event;
use trawl_fixtures::stored::{self, assert_whole};
use trawl_spool::Spool;

use crate::{VERSIONS, trawlctl};

/// The versions that have left observations and a spool, and the number of their observations.
const SENSORS: [(&str, usize); 5] = [
    ("b9d0b08", 12),
    ("801334b0", 15),
    ("d7bf8c57", 4),
    ("0.4.0", 6),
    ("0.5.0", 8),
];

fn read_whole<T: Serialize + DeserializeOwned>(document: &Value) -> T {
    let read = T::deserialize(document).unwrap_or_else(|error| panic!("{error}: {document}"));
    assert_whole(&json!(read), document);
    read
}

/// Fails for a value that the API server would prune, or refuse as none of an enum.
fn assert_in_schema(value: &Value, schema: &Value, path: &str) {
    assert!(schema.is_object(), "the CRD has no {path}");
    assert!(
        schema["enum"].as_array().is_none_or(|all| all.contains(value)),
        "{path} cannot be {value}"
    );
    for (name, field) in value.as_object().into_iter().flatten() {
        let schema = schema["properties"]
            .get(name)
            .unwrap_or(&schema["additionalProperties"]);
        assert_in_schema(field, schema, &format!("{path}.{name}"));
    }
    for item in value.as_array().into_iter().flatten() {
        assert_in_schema(item, &schema["items"], path);
    }
}

fn assert_spec_is_valid(object: &Value) {
    let (directory, mut new) = (tempfile::tempdir().unwrap(), object.clone());
    new["metadata"] = json!({"name": "stored"});
    new.as_object_mut().unwrap().remove("status");
    std::fs::write(directory.path().join("object.json"), new.to_string()).unwrap();
    let report = &trawlctl(directory.path(), "lint object.json")[0];
    assert_eq!(report["documents"][0]["problems"], json!([]));
}

fn check_objects<T: Serialize + DeserializeOwned + CustomResourceExt>(kind: Kind, count: usize) {
    let texts = ["105d3af", "801334b0", "d7bf8c57", "0.4.0", "d096a22f", "0.5.0"]
        .map(|version| stored::text(&format!("{version}/objects.jsonl")));
    let mut objects = stored::documents(&texts.concat());
    objects.retain(|object| object["kind"] == kind.as_str());
    assert_eq!(objects.len(), count);
    let file = format!(
        "{}/../../crds/trawl.cloud_{}.yaml",
        env!("CARGO_MANIFEST_DIR"),
        T::api_resource().plural
    );
    let crd: Value = serde_saphyr::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
    let versions = crd["spec"]["versions"].as_array().unwrap();
    let version = versions
        .iter()
        .find(|version| version["name"] == "v1alpha1")
        .unwrap();
    for object in objects {
        read_whole::<T>(&object);
        assert_spec_is_valid(&object);
        for condition in object["status"]["conditions"].as_array().into_iter().flatten() {
            let reason = condition["reason"].as_str().and_then(Reason::from_wire);
            assert!(reason.is_some(), "{condition}");
        }
        for part in ["spec", "status"] {
            assert_in_schema(
                &object[part],
                &version["schema"]["openAPIV3Schema"]["properties"][part],
                part,
            );
        }
    }
}

#[test]
fn api_objects_keep_every_field_of_spec_and_status() {
    check_objects::<NetworkTap>(Kind::NetworkTap, 17);
    check_objects::<CapturePolicy>(Kind::CapturePolicy, 9);
    check_objects::<CaptureJob>(Kind::CaptureJob, 29);
    check_objects::<PortMirror>(Kind::PortMirror, 4);
}

#[test]
fn annotations_keep_their_meaning() {
    let objects = stored::documents(&stored::text("0.4.0/objects.jsonl"));
    let (tap, job): (NetworkTap, CaptureJob) = (read_whole(&objects[0]), read_whole(&objects[3]));
    let authors = tap.mute_authors();
    let users = Vec::from_iter(tap.mutes().iter().map(|mute| authors.of(mute)));
    assert_eq!(users, [Some("ana"), Some("ben")]);
    assert!(job.is_temporary());
    assert!(job.metadata.annotations.unwrap()[FLOW_ANNOTATION].starts_with("tcp 10.0.0.50:49832"));
}

#[test]
fn configuration_files_keep_every_value() {
    for version in VERSIONS.into_iter().chain(["0.4.0"]) {
        for store in ["s3", "directory"] {
            let name = format!("{version}/trawl-{store}.yaml");
            let installation = Installation::load(&stored::path(&name)).unwrap();
            let yaml = |text: &str| serde_saphyr::from_str::<Value>(text).unwrap();
            assert_whole(&yaml(&installation.to_yaml()), &yaml(&stored::text(&name)));
        }
    }
}

#[test]
fn observations_keep_every_field() {
    for (version, count) in SENSORS {
        let observations = stored::documents(&stored::text(&format!("{version}/observations.jsonl")));
        assert_eq!(observations.len(), count);
        for observation in observations {
            read_whole::<Observation>(&observation).validate().unwrap();
        }
    }
}

#[test]
fn spool_delivers_its_alerts_before_new_ones() {
    for (version, _) in SENSORS {
        let directory = tempfile::tempdir().unwrap();
        stored::copy(&format!("{version}/spool"), directory.path());
        let mut spool = Spool::open(directory.path(), 1 << 20).unwrap();
        spool.push(b"new\n").unwrap();
        let front = spool.front(1 << 20).unwrap().unwrap();
        let spooled = str::from_utf8(&front.bytes)
            .unwrap()
            .strip_suffix("new\n")
            .unwrap();

        let mut alerts = stored::documents(&stored::text(&format!("{version}/observations.jsonl")));
        alerts.retain(|observation| observation["observation_type"] == "signature");
        assert_eq!((stored::documents(spooled), alerts.len()), (alerts.clone(), 4));
        for alert in alerts {
            assert!(Event::from_observation(read_whole(&alert)).is_some(), "{alert}");
        }
        spool.remove(&front).unwrap();
        assert!(stored::files(directory.path()).is_empty());
    }
}
