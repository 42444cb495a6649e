//! The API server, the definitions in it, and the configuration of the installation.

use http::{Request, header};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::jiff::fmt::rfc2822;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::client::Body;
use trawl_api::names::{GROUP, VERSION};

use super::CheckContext;
use super::check::Check;
use crate::connect::causes;
use crate::trust;

const API: &str = "API server";
const CLOCK: &str = "clock";
const DEFINITIONS: &str = "definitions";
const CONFIGURATION: &str = "configuration";

pub struct ApiServerChecks {
    pub reachable: Check,
    pub clock: Check,
}

/// Checks that the API server answers, and compares its clock with ours.
pub async fn check_api_server(context: &CheckContext) -> ApiServerChecks {
    let failed = |reachable| ApiServerChecks {
        reachable,
        clock: Check::skip(CLOCK, "not compared", "the API server must answer first"),
    };
    let version = match context.client.apiserver_version().await {
        Ok(version) => version.git_version,
        Err(kube::Error::Api(status)) => {
            let found = format!("denied: {}", status.message);
            return failed(Check::fail(API, found, "check the credentials in the kubeconfig"));
        }
        Err(error) => {
            let advice = "check the address in the kubeconfig, or choose another with --context NAME";
            return failed(Check::fail(API, causes(&error), advice));
        }
    };
    let before = Timestamp::now();
    let theirs = server_time(context).await;
    let after = Timestamp::now();
    let clock = match theirs {
        Some(theirs) => check_clock(theirs, before, after),
        None => Check::skip(
            CLOCK,
            "the API server sends no time",
            "compare both clocks by hand",
        ),
    };
    ApiServerChecks {
        reachable: Check::ok(API, format!("answers, {version}")),
        clock,
    }
}

async fn server_time(context: &CheckContext) -> Option<Timestamp> {
    let request = Request::get("/version").body(Body::empty()).ok()?;
    let answer = context.client.send(request).await.ok()?;
    let date = answer.headers().get(header::DATE)?.to_str().ok()?;
    let date = rfc2822::DateTimeParser::new().parse_timestamp(date);
    date.ok()
}

/// `theirs` was read between `before` and `after`, and has whole seconds.
fn check_clock(theirs: Timestamp, before: Timestamp, after: Timestamp) -> Check {
    let (early, late) = (before.duration_since(theirs), theirs.duration_since(after));
    let off = (early - SignedDuration::from_secs(1)).max(late);
    let found = format!("{} s from the API server's clock", off.as_secs().max(0));
    if off <= SignedDuration::from_secs(5) {
        return Check::ok(CLOCK, "agrees with the API server's clock");
    }
    let advice = "set both by NTP: certificates, tokens and retention deadlines depend on it";
    match off > SignedDuration::from_secs(60) {
        true => Check::fail(CLOCK, found, advice),
        false => Check::warn(CLOCK, found, advice),
    }
}

/// Compares the definitions of the four kinds with those of this program.
pub async fn check_definitions(context: &CheckContext) -> Check {
    let advice = "apply the CRDs of the installed version: kubectl apply --server-side -k crds";
    let served = context
        .client
        .list_api_group_resources(&format!("{GROUP}/{VERSION}"))
        .await;
    let served = match served {
        Ok(served) => served.resources,
        Err(error) => {
            let found = format!("{GROUP}/{VERSION} is not served: {}", causes(&error));
            return Check::fail(DEFINITIONS, found, advice);
        }
    };
    let Ok(known) = trawl_api::crds::all() else {
        return Check::skip(
            DEFINITIONS,
            "this trawlctl has no definitions to compare with",
            "report this as a bug",
        );
    };
    let api: Api<CustomResourceDefinition> = Api::all(context.client.clone());
    let (mut missing, mut differ, mut unreadable) = (Vec::new(), Vec::new(), false);
    for definition in &known {
        let Ok(ours) = definition.typed() else { continue };
        let plural = ours.spec.names.plural.clone();
        if !served.iter().any(|resource| resource.name == plural) {
            missing.push(plural);
            continue;
        }
        match api.get_opt(&format!("{plural}.{GROUP}")).await {
            Ok(Some(theirs)) if !same_schema(&ours, &theirs) => differ.push(plural),
            Ok(_) => {}
            Err(_) => unreadable = true,
        }
    }
    if !missing.is_empty() {
        return Check::fail(DEFINITIONS, format!("not served: {}", missing.join(", ")), advice);
    }
    if !differ.is_empty() {
        let found = format!(
            "different from the CRDs of trawlctl {}: {}",
            env!("CARGO_PKG_VERSION"),
            differ.join(", ")
        );
        return Check::warn(DEFINITIONS, found, advice);
    }
    let compared = match unreadable {
        true => "are served; you may not read their versions",
        false => "are served and of this version",
    };
    Check::ok(DEFINITIONS, format!("all {} {compared}", known.len()))
}

fn same_schema(ours: &CustomResourceDefinition, theirs: &CustomResourceDefinition) -> bool {
    let schema = |crd: &CustomResourceDefinition| {
        let version = crd.spec.versions.iter().find(|version| version.name == VERSION);
        serde_json::to_value(version.and_then(|version| version.schema.as_ref())).ok()
    };
    schema(ours) == schema(theirs)
}

/// Checks that the public keys for manifests can be read.
pub async fn check_configuration(context: &CheckContext) -> Vec<Check> {
    let keys = trust::installation_keys(&context.client, &context.namespace).await;
    vec![match keys {
        Ok(_) => Check::ok(CONFIGURATION, "names the keys that manifests are signed with"),
        Err(problem) => Check::warn(
            CONFIGURATION,
            problem.to_string(),
            "without it, trawlctl capture download needs --manifest-key; the role trawl-analyst allows reading it",
        ),
    }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::check::Outcome;

    #[test]
    fn clock_difference_ignores_the_time_of_the_request() {
        let at = |seconds: i64| Timestamp::from_second(1_700_000_000 + seconds).expect("time");
        for (theirs, outcome) in [
            (0, Outcome::Ok),
            (-1, Outcome::Ok),
            (-6, Outcome::Ok),
            (-8, Outcome::Warn),
            (-90, Outcome::Fail),
            (8, Outcome::Ok),
            (9, Outcome::Warn),
            (100, Outcome::Fail),
        ] {
            assert_eq!(check_clock(at(theirs), at(0), at(3)).outcome, outcome, "{theirs}");
        }
    }
}
