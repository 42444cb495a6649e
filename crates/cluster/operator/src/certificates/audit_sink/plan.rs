//! Decides the next change to the Secrets from their data and the time.
//!
//! One Secret, which only operators read, contains all certificates. Each client has a Secret with its certificate,
//! its key and the CA bundle for the server. All certificates are rotated in the order that [`rotation`] describes.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::ByteString;

use crate::certificates::issued::{CertificateError, IssuedCertificate, Subject};
use crate::certificates::rotation::{self, RotationTiming, Step};
use crate::certificates::state::CertificateState;

/// A client of the sink.
#[derive(Debug, PartialEq, Eq)]
pub struct Client {
    /// Common name of its certificate; one of [`trawl_audit::sink::CALLERS`].
    pub name: &'static str,
    /// Secret that it mounts.
    pub secret: &'static str,
    /// Prefix of its keys in the Secret of the operators.
    prefix: &'static str,
}

/// All clients.
pub const CLIENTS: [Client; 2] = [
    Client {
        name: "trawl-gateway",
        secret: "trawl-audit-client-gateway",
        prefix: "gateway-",
    },
    Client {
        name: "trawl-mirror",
        secret: "trawl-audit-client-mirror",
        prefix: "mirror-",
    },
];

type Data = BTreeMap<String, ByteString>;

/// Content of the Secret of the operators.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SinkState {
    pub server: CertificateState,
    /// In the order of [`CLIENTS`].
    pub clients: Vec<CertificateState>,
}

/// A change to one Secret.
#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    /// Replace the content of the Secret of the operators.
    Store(Box<SinkState>),
    /// Replace the data of the Secret of the client with this index in [`CLIENTS`].
    Publish(usize, Data),
}

impl SinkState {
    /// Parses the data of the Secret. Ignores server certificates for other names.
    pub fn from_data(data: &Data, names: &[String]) -> Self {
        Self {
            server: CertificateState::from_data(data, "").only_valid_for(names),
            clients: CLIENTS
                .iter()
                .map(|c| CertificateState::from_data(data, c.prefix))
                .collect(),
        }
    }

    /// The data of the Secret.
    pub fn to_data(&self) -> Data {
        let mut data = self.server.to_data("");
        for (client, state) in CLIENTS.iter().zip(&self.clients) {
            data.append(&mut state.to_data(client.prefix));
        }
        data
    }

    /// The CA bundle for client certificates at `now`.
    pub fn client_ca_bundle(&self, now: Timestamp) -> String {
        self.clients.iter().map(|state| state.ca_bundle(now)).collect()
    }

    /// The server certificate if all clients have its CA.
    pub fn trusted_certificate(&self, published: &[Data]) -> Option<&IssuedCertificate> {
        rotation::trusted_certificate(&self.server, &ca_bundles(published))
    }
}

/// The CA bundles of the clients.
fn ca_bundles(published: &[Data]) -> Vec<String> {
    let text = |data: &Data| {
        data.get("ca.crt")
            .map(|ca| String::from_utf8_lossy(&ca.0).into_owned())
    };
    published
        .iter()
        .map(|data| text(data).unwrap_or_default())
        .collect()
}

/// The next change, if there is one. `published` is the data of each client's Secret.
pub fn next_change(
    state: &SinkState,
    published: &[Data],
    names: &[String],
    now: Timestamp,
    timing: RotationTiming,
) -> Result<Option<Change>, CertificateError> {
    let mut changed = state.clone();
    let step = rotation::next_step(&state.server, &ca_bundles(published), now, timing);
    if !matches!(step, Step::UpdateBundles | Step::Wait) {
        let subject = Subject::Server("trawl-audit", names);
        let issue = || IssuedCertificate::issue(subject, now, timing.lifetime);
        changed.server = rotation::apply_step(&state.server, step, now, issue)?;
        return Ok(Some(Change::Store(Box::new(changed))));
    }
    for (n, (client, own)) in CLIENTS.iter().zip(&state.clients).enumerate() {
        // The servers watch their Secret, so they trust a new CA long before the propagation time has passed.
        let step = rotation::next_step(own, &[], now, timing);
        if !matches!(step, Step::UpdateBundles | Step::Wait) {
            let issue = || IssuedCertificate::issue(Subject::Client(client.name), now, timing.lifetime);
            changed.clients[n] = rotation::apply_step(own, step, now, issue)?;
            return Ok(Some(Change::Store(Box::new(changed))));
        }
        let wanted = own.current.as_ref().map(|current| {
            let all = [
                ("ca.crt", state.server.ca_bundle(now)),
                ("tls.crt", current.certificate.clone()),
                ("tls.key", current.key.clone()),
            ];
            all.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())))
                .into()
        });
        if let Some(wanted) = wanted.filter(|wanted| published.get(n) != Some(wanted)) {
            return Ok(Some(Change::Publish(n, wanted)));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn timing() -> RotationTiming {
        RotationTiming {
            lifetime: 90 * 24 * HOUR,
            propagation: Duration::from_secs(180),
        }
    }

    /// The Secrets, and a clock.
    struct Cluster {
        stored: Data,
        published: Vec<Data>,
        now: Timestamp,
    }

    impl Cluster {
        fn names() -> Vec<String> {
            vec!["trawl-audit.trawl-system.svc".into()]
        }

        fn state(&self) -> SinkState {
            SinkState::from_data(&self.stored, &Self::names())
        }

        /// Applies changes until there are none, and counts them.
        fn settle(&mut self) -> usize {
            for steps in 0..20 {
                let state = self.state();
                match next_change(&state, &self.published, &Self::names(), self.now, timing()).unwrap() {
                    None => return steps,
                    Some(Change::Store(state)) => self.stored = state.to_data(),
                    Some(Change::Publish(n, data)) => self.published[n] = data,
                }
            }
            panic!("there is always another change");
        }

        fn client(&self) -> IssuedCertificate {
            let text = |key: &str| String::from_utf8(self.published[0][key].0.clone()).unwrap();
            let clients = self.state().clients;
            let own = clients[0].current.clone().unwrap();
            assert_eq!(
                (own.certificate.clone(), own.key.clone()),
                (text("tls.crt"), text("tls.key"))
            );
            own
        }
    }

    #[test]
    fn both_sides_trust_each_other_during_a_year_of_rotations() {
        let mut cluster = Cluster {
            stored: Data::new(),
            published: vec![Data::new(); CLIENTS.len()],
            now: "2026-01-01T00:00:00Z".parse().unwrap(),
        };
        assert_eq!(cluster.settle(), 1 + 2 * CLIENTS.len());
        let (mut served, mut shown) = (vec![], vec![]);
        // The CA bundles of both sides an hour ago, which is longer than the propagation time.
        let (mut clients_knew, mut servers_knew) = (String::new(), String::new());
        for hour in 0..365 * 24 {
            cluster.settle();
            let state = cluster.state();
            let certificate = state
                .trusted_certificate(&cluster.published)
                .expect("always a trusted certificate")
                .clone();
            let client = cluster.client();
            assert!(certificate.not_after > cluster.now && client.not_after > cluster.now);
            if hour > 0 {
                assert!(clients_knew.contains(&certificate.ca), "hour {hour}");
                assert!(servers_knew.contains(&client.ca), "hour {hour}");
            }
            clients_knew = ca_bundles(&cluster.published).remove(0);
            servers_knew = state.client_ca_bundle(cluster.now);
            if served.last() != Some(&certificate) {
                served.push(certificate);
            }
            if shown.last() != Some(&client) {
                shown.push(client);
            }
            cluster.now += HOUR;
        }
        assert_eq!(
            (served.len(), shown.len()),
            (7, 7),
            "each after two thirds of 90 days"
        );
    }

    #[test]
    fn an_emptied_secret_is_filled_again() {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        let mut cluster = Cluster {
            stored: Data::new(),
            published: vec![Data::new(); CLIENTS.len()],
            now,
        };
        cluster.settle();
        let before = cluster.published.clone();
        cluster.published[0].clear();
        assert!(cluster.state().trusted_certificate(&cluster.published).is_none());
        assert_eq!(cluster.settle(), 1);
        assert_eq!(cluster.published, before);
        cluster.stored.clear();
        assert_eq!(cluster.settle(), 1 + 2 * CLIENTS.len());
        assert_ne!(cluster.published, before);
    }
}
