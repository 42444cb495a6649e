//! Installs the CRDs of `crds/` on an API server that many test processes share.

use std::path::Path;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::runtime::conditions::is_crd_established;
use kube::runtime::wait::Condition;
use kube::{Api, Client, ResourceExt};
use trawl_fixtures::wait;

use crate::gateway::jobs::sha256;

/// The digest of the file that a CRD was applied from.
const DIGEST_ANNOTATION: &str = "test.trawl.cloud/sha256";

/// Applies the CRDs that are missing or outdated, and waits until all are established.
///
/// Applying an unchanged CRD is not free: the API server compiles its validation rules again.
pub async fn install(admin: &Client) {
    let crds: Api<CustomResourceDefinition> = Api::all(admin.clone());
    for plural in ["capturejobs", "networktaps", "capturepolicies", "portmirrors"] {
        let path =
            Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../../crds/trawl.cloud_{plural}.yaml"));
        let text = std::fs::read_to_string(&path).expect("generated CRD");
        let digest = sha256(text.as_bytes());
        let name = format!("{plural}.trawl.cloud");
        let installed = crds.get_opt(&name).await.expect("read CRD");
        if installed
            .as_ref()
            .and_then(|crd| crd.annotations().get(DIGEST_ANNOTATION))
            != Some(&digest)
        {
            let mut crd: serde_json::Value = serde_saphyr::from_str(&text).expect("CRD");
            crd["metadata"]["annotations"][DIGEST_ANNOTATION] = digest.into();
            // By force: other tests apply the same CRDs as other field managers.
            let force = PatchParams::apply("trawl-testbed").force();
            crds.patch(&name, &force, &Patch::Apply(&crd))
                .await
                .expect("apply CRD");
        } else if is_crd_established().matches_object(installed.as_ref()) {
            continue;
        }
        wait::until_true(&format!("{name} is established"), async || {
            is_crd_established().matches_object(crds.get(&name).await.ok().as_ref())
        })
        .await;
    }
}
