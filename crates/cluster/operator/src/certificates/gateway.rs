//! Issues and rotates the gateway's certificate, with `gateway.issueCertificate`, and tells `trawlctl` its CA.

use axum::http::Uri;
use kube::Client;
use rustls::pki_types::ServerName;
use trawl_config::installation::ISSUED_CA_FILE;

use super::published::{Server, Wanted};
use crate::config_map;

const GATEWAY: Server = Server {
    name: "trawl-gateway",
    secret: "trawl-gateway-issued-tls",
    config_map: "trawl-gateway",
    bundle_entry: ISSUED_CA_FILE,
    is_optional: false,
};

/// Runs until it is dropped.
pub async fn rotate(client: Client, namespace: String) {
    let wanted = |published| {
        std::future::ready(Ok(Wanted {
            names: names(&namespace, config_map::entry(&published, "url")),
            entries: Vec::new(),
        }))
    };
    GATEWAY.rotate(&client, &namespace, wanted).await;
}

/// The names of the Service, and the host of the gateway's URL if a certificate can have it.
fn names(namespace: &str, url: &str) -> Vec<String> {
    let service = format!("{}.{namespace}.svc", GATEWAY.name);
    let mut names = vec![format!("{service}.cluster.local"), service];
    let url = url.trim().parse::<Uri>().unwrap_or_default();
    let host = url.host().unwrap_or_default().trim_matches(['[', ']', '.']);
    if ServerName::try_from(host).is_ok() {
        names.push(host.into());
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_has_the_host_of_the_url() {
        for (url, host) in [
            ("", None),
            ("not a URL", None),
            ("https://bad..name", None),
            ("https://trawl.example:8443/path\n", Some("trawl.example")),
            ("https://trawl.example./", Some("trawl.example")),
            ("https://192.0.2.1", Some("192.0.2.1")),
            ("https://[2001:db8::1]:443", Some("2001:db8::1")),
        ] {
            let names = names("ns", url);
            assert_eq!(names[1], "trawl-gateway.ns.svc");
            assert_eq!(names.get(2).map(String::as_str), host, "{url}");
        }
    }
}
