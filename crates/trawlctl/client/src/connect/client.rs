//! The client of the API server: its connection, through a proxy where there is one, and its retries.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Request, Response, Uri};
use hyper::rt::{Read, Write};
use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connection, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::client::retry::RetryPolicy;
use kube::client::{Body, ConfigExt};
use kube::config::AuthInfo;
use kube::{Client, Config};
use percent_encoding::percent_decode_str;
use reqwest::Url;
use tower::retry::Policy;
use tower::{BoxError, Service, ServiceBuilder};

use crate::warnings;

const SOCKS_PORT: u16 = 1080;

/// Extension of a request that must be sent only once, such as one with a ticket.
#[derive(Clone, Copy, Debug)]
pub struct NoRetry;

/// A client that connects through `proxy`. Runs the exec plugin.
pub fn new(config: &Config, proxy: Option<&Url>) -> kube::Result<Client> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    let Some(proxy) = proxy else {
        return with_connector(config, tcp);
    };
    let (scheme, host) = (proxy.scheme(), proxy.host_str().unwrap_or_default());
    let port = proxy.port_or_known_default().unwrap_or(SOCKS_PORT);
    let address = Uri::try_from(format!("{scheme}://{host}:{port}")).map_err(unusable)?;
    let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let login = (!proxy.username().is_empty()).then(|| {
        (
            decode(proxy.username()),
            decode(proxy.password().unwrap_or_default()),
        )
    });
    if scheme == "socks5h" {
        let mut socks = SocksV5::new(address, tcp);
        if let Some((user, password)) = login {
            socks = socks.with_auth(user, password);
        }
        return with_connector(config, socks);
    }
    // kubectl too verifies an https proxy with the authorities of the cluster.
    let mut of_proxy = config.clone();
    (of_proxy.auth_info, of_proxy.tls_server_name) = (AuthInfo::default(), None);
    let mut tunnel = Tunnel::new(address, of_proxy.rustls_https_connector_with_connector(tcp)?);
    if let Some((user, password)) = login {
        let basic = format!("Basic {}", STANDARD.encode(format!("{user}:{password}")));
        tunnel = tunnel.with_auth(HeaderValue::try_from(basic).map_err(unusable)?);
    }
    with_connector(config, tunnel)
}

fn unusable(error: impl Into<http::Error>) -> kube::Error {
    kube::Error::HttpError(error.into())
}

fn with_connector<C>(config: &Config, connector: C) -> kube::Result<Client>
where
    C: Service<Uri> + Clone + Send + Sync + 'static,
    C::Response: Connection + Read + Write + Send + Unpin + 'static,
    C::Future: Send + 'static,
    C::Error: Into<BoxError>,
{
    let authentication = config.auth_layer()?;
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(connector)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    let service = ServiceBuilder::new()
        .layer(warnings::print_layer())
        .layer(config.base_uri_layer())
        .retry(Retries(RetryPolicy::server_retry()))
        .option_layer(authentication)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(legacy::Client::builder(TokioExecutor::new()).build::<_, Body>(connector));
    Ok(Client::new(service, &config.default_namespace))
}

/// The retries of kube, except for requests with [`NoRetry`].
#[derive(Clone)]
struct Retries(RetryPolicy);

impl<B> Policy<Request<Body>, Response<B>, BoxError> for Retries {
    type Future = tokio::time::Sleep;

    fn retry(
        &mut self,
        request: &mut Request<Body>,
        result: &mut Result<Response<B>, BoxError>,
    ) -> Option<Self::Future> {
        self.0.retry(request, result)
    }

    fn clone_request(&mut self, request: &Request<Body>) -> Option<Request<Body>> {
        match request.extensions().get::<NoRetry>() {
            Some(NoRetry) => None,
            None => Policy::<_, Response<B>, _>::clone_request(&mut self.0, request),
        }
    }
}
