//! The certificates in a Secret: the one in use, the next one, and the CAs of earlier ones.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::ByteString;

use super::issued::{IssuedCertificate, validity};

const END: &str = "-----END CERTIFICATE-----";

/// Parsed data of a Secret. Invalid certificates are ignored, so that new ones replace them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CertificateState {
    pub current: Option<IssuedCertificate>,
    pub next: Option<NextCertificate>,
    pub retired: Vec<RetiredCa>,
}

/// A certificate that is not in use yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextCertificate {
    pub certificate: IssuedCertificate,
    /// Since when every CA bundle contains its CA.
    pub trusted_since: Option<Timestamp>,
}

/// The CA of an earlier certificate, which other operators may still use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetiredCa {
    pub ca: String,
    pub not_after: Timestamp,
}

impl CertificateState {
    /// Parses the data of a Secret. Uses only keys that begin with `prefix`, for a Secret with several states.
    pub fn from_data(data: &BTreeMap<String, ByteString>, prefix: &str) -> Self {
        let text = |key: &str| std::str::from_utf8(&data.get(&format!("{prefix}{key}"))?.0).ok();
        let certificate = |part: &str| {
            let field = |name: &str| text(&format!("{part}{name}"));
            IssuedCertificate::parse(field("ca.crt")?, field("tls.crt")?, field("tls.key")?).ok()
        };
        let next = certificate("next-").map(|certificate| NextCertificate {
            certificate,
            trusted_since: text("next-trusted-since").and_then(|t| t.parse().ok()),
        });
        let retired = text("retired-ca.crt")
            .unwrap_or_default()
            .split_inclusive(END)
            .filter_map(|pem| {
                let ca = format!("{}\n", pem.trim());
                let not_after = validity(&ca).ok()?.end;
                Some(RetiredCa { ca, not_after })
            });
        Self {
            current: certificate(""),
            next,
            retired: retired.collect(),
        }
    }

    /// Removes certificates for other names, such as those of a Secret that was copied from another installation.
    #[must_use]
    pub fn only_valid_for(mut self, names: &[String]) -> Self {
        self.current = self.current.filter(|current| current.is_valid_for(names));
        self.next = self.next.filter(|next| next.certificate.is_valid_for(names));
        self
    }

    /// The data of the Secret, with `prefix` before every key.
    pub fn to_data(&self, prefix: &str) -> BTreeMap<String, ByteString> {
        let mut data = BTreeMap::new();
        let mut put = |key: String, text: &str| {
            data.insert(format!("{prefix}{key}"), ByteString(text.as_bytes().to_vec()));
        };
        let certificates = [
            ("", self.current.as_ref()),
            ("next-", self.next.as_ref().map(|n| &n.certificate)),
        ];
        for (part, certificate) in certificates {
            let Some(certificate) = certificate else { continue };
            for (name, text) in [
                ("ca.crt", &certificate.ca),
                ("tls.crt", &certificate.certificate),
                ("tls.key", &certificate.key),
            ] {
                put(format!("{part}{name}"), text);
            }
        }
        if let Some(since) = self.next.as_ref().and_then(|n| n.trusted_since) {
            put("next-trusted-since".into(), &since.to_string());
        }
        if !self.retired.is_empty() {
            let all: String = self.retired.iter().map(|r| r.ca.as_str()).collect();
            put("retired-ca.crt".into(), &all);
        }
        data
    }

    /// The CA bundle that clients need at `now`.
    pub fn ca_bundle(&self, now: Timestamp) -> String {
        let certificates = [self.current.as_ref(), self.next.as_ref().map(|n| &n.certificate)];
        let certificates = certificates.into_iter().flatten().map(|c| c.ca.as_str());
        let retired = self.retired.iter().filter(|r| r.not_after > now);
        certificates.chain(retired.map(|r| r.ca.as_str())).collect()
    }
}
