//! Reads the certificates and the key from a sensor's kubeconfig. Its other fields could name programs to run or files to
//! send, so they are never read.

use jiff::Timestamp;
use k8s_openapi::ByteString;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use serde::Deserialize;
use serde_json::Value;

use super::{Host, entries, expiry};
use crate::Failure;

/// All in PEM.
pub struct Credential {
    pub ca: ByteString,
    pub certificate: ByteString,
    pub key: ByteString,
    pub not_after: Timestamp,
}

/// Quotes nothing of the answer, which holds a private key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadAnswer {
    #[error("is not a kubeconfig")]
    NoKubeconfig,
    #[error("has no current context")]
    NoContext,
    #[error("has no usable {0}")]
    Field(&'static str),
    #[error("has a key that does not belong to its certificate")]
    WrongKey,
    #[error("has a certificate that expired at {0}")]
    Expired(Timestamp),
}

impl BadAnswer {
    pub fn explain(&self, host: &Host) -> Failure {
        let hint = match self {
            Self::NoContext => "wait until the sensor's console shows the cluster as ok; \
                                a sensor that has joined a cluster has no kubeconfig"
                .into(),
            Self::Expired(_) => format!(
                "check the clocks of both machines; k3s renews it when it starts: ssh root@{host} systemctl restart k3s"
            ),
            _ => "check that this is a sensor with an embedded control plane".into(),
        };
        Failure::new(format!("the answer of {host} {self}; nothing was changed")).hint(hint)
    }
}

const CA: &str = "certificate-authority-data";
const CERTIFICATE: &str = "client-certificate-data";
const KEY: &str = "client-key-data";

impl Credential {
    pub fn parse(answer: &[u8], now: Timestamp) -> Result<Self, BadAnswer> {
        let text = str::from_utf8(answer).ok();
        let kubeconfig = text.and_then(|text| serde_saphyr::from_str::<Value>(text).ok());
        let kubeconfig = kubeconfig
            .filter(|value| value["kind"] == "Config")
            .ok_or(BadAnswer::NoKubeconfig)?;
        let find = |kind, name: &Value| entries::find(&kubeconfig, kind, name.as_str()?);
        let context = find("context", &kubeconfig["current-context"]).ok_or(BadAnswer::NoContext)?;
        let data = |kind, field| {
            let data =
                find(kind, &context[kind]).and_then(|entry| ByteString::deserialize(&entry[field]).ok());
            data.ok_or(BadAnswer::Field(field))
        };
        let (ca, certificate, key) = (
            data("cluster", CA)?,
            data("user", CERTIFICATE)?,
            data("user", KEY)?,
        );

        for authority in certificates(&ca).ok_or(BadAnswer::Field(CA))? {
            RootCertStore::empty()
                .add(authority)
                .map_err(|_| BadAnswer::Field(CA))?;
        }
        let (chain, not_after) = certificates(&certificate)
            .zip(expiry::not_after(&certificate))
            .ok_or(BadAnswer::Field(CERTIFICATE))?;
        let private = PrivateKeyDer::from_pem_slice(&key.0).map_err(|_| BadAnswer::Field(KEY))?;
        CertifiedKey::from_der(chain, private, &rustls::crypto::ring::default_provider())
            .map_err(|_| BadAnswer::WrongKey)?;
        if not_after < now {
            return Err(BadAnswer::Expired(not_after));
        }
        Ok(Self {
            ca,
            certificate,
            key,
            not_after,
        })
    }
}

/// At least one.
fn certificates(pem: &ByteString) -> Option<Vec<CertificateDer<'static>>> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem.0).collect();
    all.ok().filter(|all| !all.is_empty())
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    static ANSWER: LazyLock<String> = LazyLock::new(|| {
        let made = rcgen::generate_simple_self_signed(["a".to_owned()]).unwrap();
        let [certificate, key] =
            [made.cert.pem(), made.signing_key.serialize_pem()].map(|pem| ByteString(pem.into()));
        serde_saphyr::to_string(&json!({
            "kind": "Config",
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
            "clusters": [{"name": "k", "cluster": {CA: certificate}}],
            "users": [{"name": "other", "user": {}}, {"name": "u", "user": {CERTIFICATE: certificate, KEY: key}}],
        }))
        .unwrap()
    });

    #[test]
    fn reads_the_user_of_the_current_context() {
        let credential = Credential::parse(ANSWER.as_bytes(), Timestamp::UNIX_EPOCH).unwrap();
        assert!(credential.key.0.starts_with(b"-----BEGIN PRIVATE KEY"));
    }

    proptest! {
        #[test]
        fn damaged_answers_are_refused_or_usable(
            at in any::<prop::sample::Index>(),
            removed in 0..40usize,
            added in prop_oneof!["[ -~\n]{0,8}".prop_map(String::into_bytes), any::<Vec<u8>>()],
        ) {
            let mut answer = ANSWER.as_bytes().to_vec();
            let start = at.index(answer.len());
            answer.splice(start..answer.len().min(start + removed), added);
            if let Ok(credential) = Credential::parse(&answer, Timestamp::UNIX_EPOCH) {
                prop_assert!(certificates(&credential.ca).is_some());
                prop_assert_eq!(expiry::not_after(&credential.certificate), Some(credential.not_after));
            }
        }
    }
}
