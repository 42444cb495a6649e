//! Any body as a request for admission: understood or refused, and whatever object it carries is judged and completed
//! without a panic.
#![no_main]

use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use serde_json::Value;
use trawl_admission::review::AdmissionRequest;
use trawl_admission::{Caller, Kind, Operation, Request, Rules, TapReference, mutate, validate};
use trawl_api::MirrorProvider;

fuzz_target!(|body: &[u8]| {
    assert!(trawl_admission::memory::estimate(body) <= 1024 * body.len());
    let Ok(received) = AdmissionRequest::read(body) else {
        return;
    };
    let rules = Rules {
        namespace: "trawl-system".into(),
        worker: "system:serviceaccount:trawl-system:trawl-worker".into(),
        retention_administrators: vec!["trawl:retention-administrators".into()],
        retention_ceiling: Duration::from_secs(14 * 24 * 3600),
        providers: vec![MirrorProvider::MikroTikRouterOS7],
    };
    for kind in Kind::ALL {
        let request = Request {
            kind,
            operation: match received.operation.as_str() {
                "UPDATE" => Operation::Update,
                "DELETE" => Operation::Delete,
                _ => Operation::Create,
            },
            namespace: received.namespace.clone(),
            object: received.object.clone(),
            old: received.old_object.clone(),
            caller: Caller {
                username: received.user_info.username.clone(),
                groups: received.user_info.groups.clone().unwrap_or_default(),
            },
            now: jiff::Timestamp::UNIX_EPOCH,
            tap: TapReference::Unknown,
            has_required_permission: true,
        };
        for warning in validate(&rules, &request).warnings {
            assert!(warning.len() <= 256);
        }
        assert!(mutate(&rules, &request).patch.iter().all(Value::is_object));
    }
});
