//! A certificate with its key, and the authority (CA) that signed it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use trawl_serve::tls::{self, TlsError};

/// Certificates are valid this long before they are issued, for API servers whose clock is behind.
const CLOCK_SKEW: Duration = Duration::from_secs(3600);

/// A certificate with its key and its own CA. The key of the CA is discarded, so that nothing else can be signed with
/// it.
#[derive(Clone, PartialEq, Eq)]
pub struct IssuedCertificate {
    /// PEM.
    pub ca: String,
    /// PEM.
    pub certificate: String,
    /// PEM, secret.
    pub key: String,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

/// Does not contain the key, which must not be logged.
impl std::fmt::Debug for IssuedCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "IssuedCertificate({} to {})", self.not_before, self.not_after)
    }
}

/// Why a certificate cannot be issued or used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("cannot make a certificate: {0}")]
    Make(#[from] rcgen::Error),
    #[error("not a certificate: {0}")]
    Parse(String),
    #[error(transparent)]
    Unusable(#[from] TlsError),
}

/// Owner of a certificate.
#[derive(Clone, Copy, Debug)]
pub enum Subject<'a> {
    /// A server with this common name and these DNS names or addresses.
    Server(&'a str, &'a [String]),
    /// A client with this common name.
    Client(&'a str),
}

impl IssuedCertificate {
    /// Issues a certificate for the webhook server with `names`, valid for `lifetime`.
    pub fn for_webhooks(
        names: &[String],
        now: Timestamp,
        lifetime: Duration,
    ) -> Result<Self, CertificateError> {
        Self::issue(Subject::Server("trawl-webhook", names), now, lifetime)
    }

    /// Issues a certificate for `subject`, valid for `lifetime`.
    pub fn issue(subject: Subject<'_>, now: Timestamp, lifetime: Duration) -> Result<Self, CertificateError> {
        let (name, names, usage) = match subject {
            Subject::Server(name, names) => (name, names, ExtendedKeyUsagePurpose::ServerAuth),
            Subject::Client(name) => (name, &[][..], ExtendedKeyUsagePurpose::ClientAuth),
        };
        let (from, until) = (now - CLOCK_SKEW, now + lifetime);
        let mut authority = CertificateParams::new(Vec::new())?;
        authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        authority.distinguished_name = common_name(&format!("{name} authority {now}"));
        let mut serving = CertificateParams::new(names)?;
        serving.distinguished_name = common_name(name);
        serving.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        serving.extended_key_usages = vec![usage];
        serving.use_authority_key_identifier_extension = true;
        for params in [&mut authority, &mut serving] {
            let second = |t: Timestamp| {
                rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(t.as_second().max(0) as u64)
            };
            (params.not_before, params.not_after) = (second(from), second(until));
        }
        let (authority_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
        let root = authority.self_signed(&authority_key)?.pem();
        let certificate = serving.signed_by(&key, &Issuer::new(authority, authority_key))?;
        Self::parse(&root, &certificate.pem(), &key.serialize_pem())
    }

    /// Parses PEM texts that belong together.
    pub fn parse(ca: &str, certificate: &str, key: &str) -> Result<Self, CertificateError> {
        let root = validity(ca)?;
        let own = validity(certificate)?;
        let issued = Self {
            ca: ca.into(),
            certificate: certificate.into(),
            key: key.into(),
            not_before: root.start.max(own.start),
            not_after: root.end.min(own.end),
        };
        issued.server_config().map(|_| issued)
    }

    /// TLS configuration of a server with this certificate.
    pub fn server_config(&self) -> Result<Arc<rustls::ServerConfig>, CertificateError> {
        let (certificate, key) = (self.certificate.as_bytes(), self.key.as_bytes());
        Ok(tls::server_config(certificate, key, tls::HTTP1)?)
    }

    /// Whether the certificate is valid for a server with all of these names.
    pub fn is_valid_for(&self, names: &[String]) -> bool {
        let Ok(der) = CertificateDer::from_pem_slice(self.certificate.as_bytes()) else {
            return false;
        };
        let Ok(certificate) = rustls::server::ParsedCertificate::try_from(&der) else {
            return false;
        };
        names.iter().all(|name| {
            ServerName::try_from(name.as_str())
                .is_ok_and(|name| rustls::client::verify_server_name(&certificate, &name).is_ok())
        })
    }

    /// Time of its rotation: after two thirds of its lifetime.
    pub fn rotation_time(&self) -> Timestamp {
        let lifetime = self.not_after.duration_since(self.not_before);
        self.not_before + lifetime * 2 / 3
    }
}

fn common_name(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

/// Start and end of the validity of the first certificate in a PEM text.
pub fn validity(pem: &str) -> Result<Range<Timestamp>, CertificateError> {
    let der =
        CertificateDer::from_pem_slice(pem.as_bytes()).map_err(|e| CertificateError::Parse(e.to_string()))?;
    let (_, certificate) =
        x509_parser::parse_x509_certificate(&der).map_err(|e| CertificateError::Parse(e.to_string()))?;
    let validity = certificate.validity();
    let time = |seconds| Timestamp::from_second(seconds).map_err(|e| CertificateError::Parse(e.to_string()));
    Ok(time(validity.not_before.timestamp())?..time(validity.not_after.timestamp())?)
}
