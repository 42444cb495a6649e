//! Names an expired client certificate, for which the API server says only "Unauthorized".

use std::sync::Once;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use kube::config::Kubeconfig;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::Deserialize;

use super::entries;
use crate::Failure;

/// The end of the first certificate.
pub fn not_after(pem: &ByteString) -> Option<Timestamp> {
    let der = CertificateDer::from_pem_slice(&pem.0).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
    Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
}

/// Fails for an expired credential from `trawlctl connect`. Other users may also have a token, so they get a warning.
pub fn check(kubeconfig: &Kubeconfig, context: &str) -> Result<(), Failure> {
    static WARNING: Once = Once::new();
    let Ok(kubeconfig) = serde_json::to_value(kubeconfig) else {
        return Ok(());
    };
    let name = entries::find(&kubeconfig, "context", context).and_then(|context| context["user"].as_str());
    let Some(user) = name.and_then(|name| entries::find(&kubeconfig, "user", name)) else {
        return Ok(());
    };
    let end = ByteString::deserialize(&user["client-certificate-data"])
        .ok()
        .and_then(|pem| not_after(&pem));
    let Some(end) = end.filter(|end| *end < Timestamp::now()) else {
        return Ok(());
    };
    let message = format!("the client certificate of the context {context} expired at {end}");
    let Some(host) = entries::marked_host(user) else {
        WARNING.call_once(|| eprintln!("warning: {message}"));
        return Ok(());
    };
    let flag = match name.filter(|name| *name != entries::default_name(&host)) {
        Some(name) => format!(" --context {name}"),
        None => String::new(),
    };
    Err(Failure::new(message).hint(format!(
        "renew it: trawlctl connect {host}{flag} --fingerprint SHA256:..."
    )))
}
