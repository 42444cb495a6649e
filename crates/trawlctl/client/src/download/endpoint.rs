//! Finds the routes to the gateway and its authorities, in the flags and in the ConfigMap.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use reqwest::{Certificate, Url};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use trawl_config::installation::ISSUED_CA_FILE;

use super::https::Https;
use super::route::Route;
use crate::Failure;
use crate::cli::RouteArgs;
use crate::connect::{Cluster, Proxies, api_failure};

/// ConfigMap in the namespace with the URL of the gateway.
const DISCOVERY: &str = "trawl-gateway";

/// The ways to the gateway, and to the store behind its links.
pub struct Routes {
    pub first: Route,
    /// For when the first does not lead to the gateway.
    pub second: Option<Route>,
    pub store: Https,
}

/// From the flags, or from the ConfigMap where flags are absent.
pub async fn find(args: &RouteArgs, cluster: Option<&Cluster>) -> Result<Routes, Failure> {
    let authorities = read_ca(args)?;
    let local = cluster.and_then(Cluster::local);
    if args.url.is_none() && local.is_none() {
        let cluster = cluster.ok_or_else(|| Failure::usage("--gateway is needed without a kubeconfig"))?;
        return discover(
            &cluster.client().await?,
            &cluster.namespace,
            &cluster.proxies,
            authorities,
        )
        .await;
    }
    // The URL may be a forwarded port of this machine, so the proxy of the cluster does not apply.
    let https = Https {
        authorities,
        more_authorities: Vec::new(),
        proxies: Proxies::new(None),
    };
    let first = match (local, &args.url) {
        (Some(local), None) => Route::Local(local.client()),
        (None, Some(url)) => Route::Direct {
            url: parse_url("--gateway", url)?,
            https: https.clone(),
            is_from_flag: true,
        },
        _ => {
            return Err(Failure::usage(
                "--gateway needs a cluster, and trawlctl is using the sensor of this machine",
            )
            .hint("leave out --gateway, or name the namespace of the cluster with -n"));
        }
    };
    Ok(Routes {
        first,
        second: None,
        store: https,
    })
}

/// Checks the flags that name the gateway, without any request.
pub fn check_flags(args: &RouteArgs) -> Result<(), Failure> {
    args.url
        .as_ref()
        .map(|url| parse_url("--gateway", url))
        .transpose()?;
    read_ca(args).map(drop)
}

fn read_ca(args: &RouteArgs) -> Result<Option<Vec<Certificate>>, Failure> {
    let Some(path) = &args.gateway_ca else {
        return Ok(None);
    };
    let pem = std::fs::read(path)
        .map_err(|error| Failure::usage(format!("--gateway-ca: cannot read {}: {error}", path.display())))?;
    parse_authorities("--gateway-ca", &pem).map(Some)
}

/// The URL of the ConfigMap if it has one, and the API server. `authorities` replace those of the ConfigMap.
pub async fn discover(
    client: &kube::Client,
    namespace: &str,
    proxies: &Proxies,
    authorities: Option<Vec<Certificate>>,
) -> Result<Routes, Failure> {
    let data = read_config_map(client, namespace).await?;
    let entry = |key: &str| {
        let value = data.get(key).filter(|value| !value.trim().is_empty())?;
        Some((
            format!("{key} of the ConfigMap {DISCOVERY} in namespace {namespace}"),
            value,
        ))
    };
    let api_server = Route::ApiServer {
        client: client.clone(),
        namespace: namespace.into(),
    };
    let mut store = Https {
        authorities,
        more_authorities: Vec::new(),
        proxies: proxies.clone(),
    };
    let Some((source, url)) = entry("url") else {
        return Ok(Routes {
            first: api_server,
            second: None,
            store,
        });
    };
    let published = |key| entry(key).map(|(source, pem)| parse_authorities(&source, pem.as_bytes()));
    let mut issued = Vec::new();
    if store.authorities.is_none() {
        store.authorities = published("ca.crt").transpose()?;
        issued = published(ISSUED_CA_FILE).transpose()?.unwrap_or_default();
    }
    Ok(Routes {
        first: Route::Direct {
            url: parse_url(&source, url)?,
            https: Https {
                more_authorities: issued,
                ..store.clone()
            },
            is_from_flag: false,
        },
        second: Some(api_server),
        store,
    })
}

/// Empty when the ConfigMap is absent or the user may not read it: the route through the API server does not need it.
async fn read_config_map(
    client: &kube::Client,
    namespace: &str,
) -> Result<BTreeMap<String, String>, Failure> {
    match Api::<ConfigMap>::namespaced(client.clone(), namespace)
        .get(DISCOVERY)
        .await
    {
        Ok(map) => Ok(map.data.unwrap_or_default()),
        Err(kube::Error::Api(status)) if matches!(status.code, 403 | 404) => Ok(BTreeMap::new()),
        Err(error) => {
            let what = format!("the ConfigMap {DISCOVERY} in namespace {namespace} cannot be read");
            Err(api_failure(&what, namespace, &error)
                .hint("try again, or give --gateway URL and --gateway-ca FILE"))
        }
    }
}

fn parse_url(source: &str, text: &str) -> Result<Url, Failure> {
    let bad = |problem: &str| {
        Failure::usage(format!("{source}: {problem}")).hint("for example https://trawl.example.org")
    };
    let url = Url::parse(text.trim()).map_err(|error| bad(&format!("not a URL: {error}")))?;
    if url.scheme() != "https" {
        return Err(bad("must begin with https://, because a token is sent to it"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(bad("must not contain credentials"));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(bad("must be without query and fragment"));
    }
    Ok(url)
}

fn parse_authorities(source: &str, pem: &[u8]) -> Result<Vec<Certificate>, Failure> {
    let bad = |problem: &str| {
        Failure::usage(format!("{source}: {problem}"))
            .hint("it must contain one or more BEGIN CERTIFICATE blocks")
    };
    // reqwest accepts certificates here that rustls refuses later.
    let mut known = RootCertStore::empty();
    for der in CertificateDer::pem_slice_iter(pem) {
        let der = der.map_err(|_| bad("it is not PEM"))?;
        known
            .add(der)
            .map_err(|_| bad("it contains an invalid certificate"))?;
    }
    let bundle = Certificate::from_pem_bundle(pem).unwrap_or_default();
    if bundle.is_empty() {
        return Err(bad("it contains no PEM certificate"));
    }
    Ok(bundle)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_gateway_urls_without_https() {
        for text in [
            "http://g",
            "g",
            "ftp://g",
            "https://u:p@g",
            "https://u@g",
            "https://g/?x=1",
            "https://g/#f",
            "",
        ] {
            assert!(parse_url("--gateway", text).is_err(), "{text}");
        }
        assert!(parse_url("--gateway", " https://g:8443/\n").is_ok());
    }

    #[test]
    fn a_bundle_without_a_certificate_is_refused() {
        for pem in [
            "",
            "-----BEGIN CERTIFICATE-----\nrubbish\n-----END CERTIFICATE-----\n",
        ] {
            assert!(parse_authorities("--gateway-ca", pem.as_bytes()).is_err());
        }
    }
}
