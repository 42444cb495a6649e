//! Which proxy a request goes through, by the rules of kubectl: `proxy-url` of the kubeconfig, or else `HTTPS_PROXY` and
//! `NO_PROXY`.
//!
//! kube 5.0 cannot decide this. It compares `NO_PROXY` with the proxy instead of the server, and with its features for
//! proxies it refuses the kubeconfig when that list has an empty entry.

use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;
use reqwest::Url;

use crate::Failure;

/// The settings. A proxy's URL may hold a password, so there is no `Debug`.
#[derive(Clone)]
pub struct Proxies {
    proxy_url: Option<String>,
    https_proxy: Option<String>,
    no_proxy: String,
}

impl Proxies {
    /// From the environment, and the `proxy-url` of a cluster.
    pub fn new(proxy_url: Option<&str>) -> Self {
        let variable = |names: [&str; 2]| {
            let mut values = names.into_iter().filter_map(|name| std::env::var(name).ok());
            values.find(|value| !value.is_empty())
        };
        Self {
            proxy_url: proxy_url.filter(|url| !url.is_empty()).map(Into::into),
            https_proxy: variable(["HTTPS_PROXY", "https_proxy"]),
            no_proxy: variable(["NO_PROXY", "no_proxy"]).unwrap_or_default(),
        }
    }

    /// Whether any proxy is named.
    pub fn is_set(&self) -> bool {
        self.proxy_url.is_some() || self.https_proxy.is_some()
    }

    /// The proxy for a request to `target`. Its scheme is `http`, `https` or `socks5h`.
    pub fn for_url(&self, target: &Uri) -> Result<Option<Url>, Failure> {
        if let Some(text) = &self.proxy_url {
            return parse("proxy-url of the kubeconfig", text).map(Some);
        }
        let is_proxied = target.scheme_str() == Some("https") && !self.is_exempt(target);
        let text = self.https_proxy.as_ref().filter(|_| is_proxied);
        text.map(|text| parse("HTTPS_PROXY", text)).transpose()
    }

    fn is_exempt(&self, target: &Uri) -> bool {
        let host = target.host().unwrap_or_default().trim_matches(['[', ']']);
        let (host, port) = (host.to_ascii_lowercase(), target.port_u16().unwrap_or(443));
        let is_local = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let no_proxy = self.no_proxy.to_ascii_lowercase();
        is_local
            || no_proxy
                .split(',')
                .any(|entry| matches(entry.trim(), &host, port))
    }
}

/// Whether an entry of `NO_PROXY` names this host and port.
fn matches(entry: &str, host: &str, port: u16) -> bool {
    let address = host.parse::<IpAddr>().ok();
    if let Ok(network) = entry.parse::<IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }
    let name = match entry.rsplit_once(':') {
        Some((name, named_port)) if entry.parse::<IpAddr>().is_err() => {
            if named_port.parse() != Ok(port) {
                return false;
            }
            name.trim_matches(['[', ']'])
        }
        _ => entry,
    };
    match (name, address) {
        ("", _) => false,
        _ if entry == "*" => true,
        (_, Some(address)) => name.parse() == Ok(address),
        _ => match name.strip_prefix("*.").or_else(|| name.strip_prefix('.')) {
            Some(domain) => host.ends_with(&format!(".{domain}")),
            None => host == name || host.ends_with(&format!(".{name}")),
        },
    }
}

fn parse(source: &str, text: &str) -> Result<Url, Failure> {
    // The text is not shown, because it may hold a password.
    let bad = || {
        Failure::usage(format!("{source} is not the URL of a proxy"))
            .hint("write http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT")
    };
    let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
    let scheme = match scheme.to_ascii_lowercase().as_str() {
        "http" => "http",
        "https" => "https",
        // With kubectl, the proxy resolves names in both cases.
        "socks5" | "socks5h" => "socks5h",
        _ => return Err(bad()),
    };
    let url = Url::parse(&format!("{scheme}://{rest}")).ok();
    url.filter(Url::has_host).ok_or_else(bad)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proxy(proxy_url: Option<&str>, no_proxy: &str, target: &str) -> Option<String> {
        let proxies = Proxies {
            proxy_url: proxy_url.map(Into::into),
            https_proxy: Some("proxy:3128".into()),
            no_proxy: no_proxy.into(),
        };
        let found = proxies.for_url(&target.parse().expect("URL"));
        found.expect("proxy").map(String::from)
    }

    #[test]
    fn no_proxy_is_compared_with_the_target() {
        for (no_proxy, target, is_direct) in [
            ("", "api.example.org", false),
            ("proxy", "api.example.org", false),
            ("*", "api.example.org", true),
            ("a, *", "10.0.0.1", true),
            (",, API.example.org ,", "api.Example.org:6443", true),
            ("example.org", "api.example.org", true),
            ("example.org", "badexample.org", false),
            (".example.org", "api.example.org", true),
            (".example.org", "example.org", false),
            ("*.example.org", "api.example.org", true),
            ("example.org:443", "example.org", true),
            ("example.org:443", "example.org:6443", false),
            ("10.0.0.0/8", "10.1.2.3:6443", true),
            ("10.0.0.0/8", "11.1.2.3", false),
            ("10.1.2.3:6443", "10.1.2.3:6443", true),
            ("2.3", "10.1.2.3", false),
            ("fd00::1", "[fd00:0::1]:6443", true),
            ("[fd00::1]:6443", "[fd00::1]:6443", true),
            ("fd00::/64", "[fd00::1]", true),
            ("no/host,:,:443", "example.org", false),
            ("", "localhost:6443", true),
            ("", "127.0.0.2", true),
            ("", "[::1]", true),
        ] {
            let expected = (!is_direct).then(|| "http://proxy:3128/".to_owned());
            assert_eq!(
                proxy(None, no_proxy, &format!("https://{target}")),
                expected,
                "{no_proxy} {target}"
            );
        }
        assert_eq!(proxy(None, "", "http://example.org"), None);
    }

    #[test]
    fn proxy_url_of_the_kubeconfig_has_no_exceptions() {
        let found = proxy(Some("socks5://jump:1080"), "*", "https://localhost");
        assert_eq!(found.as_deref(), Some("socks5h://jump:1080"));
    }

    #[test]
    fn bad_proxy_is_refused_without_its_password() {
        for text in [
            "ftp://user:hush@proxy",
            "http://user:hush@",
            "user:hush@proxy:port",
            "socks5://",
        ] {
            let failure = parse("HTTPS_PROXY", text).expect_err(text);
            assert_eq!(failure.to_string(), "HTTPS_PROXY is not the URL of a proxy");
        }
    }
}
