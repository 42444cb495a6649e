//! URL and authorities of the gateway.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use reqwest::{Certificate, Url};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::CaptureRef;
use crate::Failure;
use crate::cli::GatewayArgs;
use crate::connect::{Cluster, causes};

/// ConfigMap in the namespace with the URL of the gateway.
const DISCOVERY: &str = "trawl-gateway";

/// URLs of one capture, and the only trusted authorities.
#[derive(Debug)]
pub struct Endpoint {
    pub capture: Url,
    pub manifest: Url,
    pub annex: Url,
    /// `None`: those of this machine.
    pub authorities: Option<Vec<Certificate>>,
}

/// From the flags, or from the ConfigMap where flags are absent.
pub async fn find(
    args: &GatewayArgs,
    cluster: Option<&Cluster>,
    capture: &CaptureRef<'_>,
) -> Result<Endpoint, Failure> {
    let CaptureRef {
        namespace,
        name,
        partial,
    } = *capture;
    let (base, ca) = match (&args.url, cluster) {
        (Some(url), _) => (url.clone(), None),
        (None, Some(cluster)) => read_config_map(cluster.client().await?, namespace).await?,
        (None, None) => return Err(Failure::usage("--gateway is needed without a kubeconfig")),
    };
    let ca = read_ca(args)?.or(ca);
    let authorities = ca.map(|pem| authorities(&pem)).transpose()?;
    let base = parse_base(&base)?;
    let url = |leaf| {
        let mut url = capture_url(&base, namespace, name, leaf)?;
        url.set_query(partial.then_some("partial=true"));
        Ok::<_, Failure>(url)
    };
    Ok(Endpoint {
        capture: url("download")?,
        manifest: url("manifest")?,
        annex: url("annex")?,
        authorities,
    })
}

/// Checks the flags that name the gateway, without any request.
pub fn check_flags(args: &GatewayArgs) -> Result<(), Failure> {
    args.url.as_deref().map(parse_base).transpose()?;
    read_ca(args)?.map(|pem| authorities(&pem)).transpose().map(drop)
}

fn read_ca(args: &GatewayArgs) -> Result<Option<Vec<u8>>, Failure> {
    let read = |path: &std::path::PathBuf| {
        std::fs::read(path)
            .map_err(|error| Failure::usage(format!("--gateway-ca: cannot read {}: {error}", path.display())))
    };
    args.gateway_ca.as_ref().map(read).transpose()
}

/// Base URL and authorities of the gateway, from the ConfigMap.
pub async fn discover(
    client: kube::Client,
    namespace: &str,
) -> Result<(Url, Option<Vec<Certificate>>), Failure> {
    let (url, ca) = read_config_map(client, namespace).await?;
    let authorities = ca.map(|pem| authorities(&pem)).transpose()?;
    Ok((parse_base(&url)?, authorities))
}

async fn read_config_map(
    client: kube::Client,
    namespace: &str,
) -> Result<(String, Option<Vec<u8>>), Failure> {
    let maps: Api<ConfigMap> = Api::namespaced(client, namespace);
    let advice = "give --gateway URL and --gateway-ca FILE, or ask the administrator for the ConfigMap trawl-gateway \
                  with the keys url and ca.crt";
    let found = maps.get_opt(DISCOVERY).await.map_err(|error| {
        let what = format!(
            "the ConfigMap {DISCOVERY} in namespace {namespace} cannot be read: {}",
            causes(&error)
        );
        Failure::new(what).hint(advice)
    })?;
    let mut data = found.and_then(|map| map.data).ok_or_else(|| {
        Failure::usage(format!(
            "there is no ConfigMap {DISCOVERY} in namespace {namespace}"
        ))
        .hint(advice)
    })?;
    let url = data.remove("url").ok_or_else(|| {
        Failure::usage(format!(
            "the ConfigMap {DISCOVERY} in namespace {namespace} has no key url"
        ))
        .hint(advice)
    })?;
    Ok((url, data.remove("ca.crt").map(String::into_bytes)))
}

fn parse_base(text: &str) -> Result<Url, Failure> {
    let bad = |problem| {
        Failure::usage(format!("--gateway: {problem}")).hint("for example https://trawl.example.org")
    };
    let url = Url::parse(text.trim()).map_err(|error| bad(format!("not a URL: {error}")))?;
    if url.scheme() != "https" {
        return Err(bad(
            "must begin with https://, because a token is sent to it".into()
        ));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(bad("must not hold credentials".into()));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(bad("must be without query and fragment".into()));
    }
    Ok(url)
}

fn capture_url(base: &Url, namespace: &str, name: &str, leaf: &str) -> Result<Url, Failure> {
    let mut url = base.clone();
    url.path_segments_mut()
        .map_err(|()| Failure::usage("--gateway: this URL cannot have a path"))?
        .pop_if_empty()
        .extend(["api", "v1", "namespaces", namespace, "capturejobs", name, leaf]);
    Ok(url)
}

fn authorities(pem: &[u8]) -> Result<Vec<Certificate>, Failure> {
    let bad = |problem: &str| {
        Failure::usage(format!("--gateway-ca: {problem}"))
            .hint("it must be a file of one or more BEGIN CERTIFICATE blocks")
    };
    // reqwest accepts certificates here that rustls refuses later.
    let mut known = RootCertStore::empty();
    for der in CertificateDer::pem_slice_iter(pem) {
        let der = der.map_err(|_| bad("it is not PEM"))?;
        known
            .add(der)
            .map_err(|_| bad("it holds something that is no certificate"))?;
    }
    let bundle = Certificate::from_pem_bundle(pem).unwrap_or_default();
    if bundle.is_empty() {
        return Err(bad("it holds no PEM certificate"));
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
            assert!(parse_base(text).is_err(), "{text}");
        }
        assert!(parse_base(" https://g:8443/\n").is_ok());
    }

    #[test]
    fn names_are_escaped_into_one_path_segment_each() {
        let base = parse_base("https://g/trawl/").expect("base");
        let url = capture_url(&base, "ns", "a/../b?c", "download").expect("url");
        assert_eq!(
            url.path(),
            "/trawl/api/v1/namespaces/ns/capturejobs/a%2F..%2Fb%3Fc/download"
        );
        assert_eq!(url.query(), None);
    }

    #[test]
    fn a_bundle_without_a_certificate_is_refused() {
        assert!(authorities(b"").is_err());
        assert!(authorities(b"-----BEGIN CERTIFICATE-----\nrubbish\n-----END CERTIFICATE-----\n").is_err());
    }
}
