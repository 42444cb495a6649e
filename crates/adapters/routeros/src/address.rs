//! The key `address` of a Secret.

use std::net::Ipv6Addr;

use reqwest::Url;

/// Returns `host:port`, with an IPv6 address in brackets. The error never quotes `text`, which may hold a password.
pub fn parse(text: &str, scheme: &str, default_port: u16) -> Result<String, String> {
    let rest = match text.split_once("://") {
        Some((found, rest)) if found.eq_ignore_ascii_case(scheme) => rest,
        Some(_) => return Err(format!("must begin with {scheme}:// or have no scheme")),
        None => text,
    };
    if rest.contains('@') {
        return Err("must not contain a user; use the keys username and password".into());
    }
    let (authority, path) = rest.split_at(rest.find(['/', '\\', '?', '#']).unwrap_or(rest.len()));
    if !matches!((scheme, path), (_, "" | "/") | ("https", "/rest" | "/rest/")) {
        return Err("must not have a path or a prefix length".into());
    }
    let authority = authority
        .parse::<Ipv6Addr>()
        .map_or_else(|_| authority.into(), |address| format!("[{address}]"));
    let url = Url::parse(&format!("{scheme}://{authority}"))
        .ok()
        .filter(|_| authority.bytes().all(|byte| byte.is_ascii_graphic()));
    match url
        .as_ref()
        .map(|url| (url.host_str(), url.port().unwrap_or(default_port)))
    {
        Some((Some(host), port @ 1..)) => Ok(format!("{}:{port}", host.to_ascii_lowercase())),
        _ => Err(
            "must be a host with an optional port from 1 to 65535, such as 192.0.2.2 or [2001:db8::2]:8443"
                .into(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_hosts_with_and_without_scheme_and_port() {
        for (text, wanted) in [
            ("192.0.2.2", "192.0.2.2:443"),
            ("Switch.example:8443", "switch.example:8443"),
            ("HTTPS://switch/", "switch:443"),
            ("https://switch:443/rest", "switch:443"),
            ("2001:db8:0::2", "[2001:db8::2]:443"),
            ("https://[2001:db8::2]:8443", "[2001:db8::2]:8443"),
        ] {
            assert_eq!(parse(text, "https", 443).as_deref(), Ok(wanted));
        }
        assert_eq!(parse("ssh://[::1]", "ssh", 22).as_deref(), Ok("[::1]:22"));
        assert_eq!(parse("switch:443", "ssh", 22).as_deref(), Ok("switch:443"));
    }

    #[test]
    fn names_what_is_wrong_with_an_address() {
        for (text, wanted) in [
            ("http://switch", "https://"),
            ("admin:pass/word@switch", "a user"),
            ("switch/webfig", "path"),
            ("192.0.2.2/24", "prefix length"),
            ("switch?x", "path"),
            ("switch:0", "1 to 65535"),
            ("switch:65536", "1 to 65535"),
            ("a\nb", "a host"),
            ("https://", "a host"),
            ("[::1", "a host"),
        ] {
            let problem = parse(text, "https", 443).expect_err(text);
            assert!(problem.contains(wanted), "{text}: {problem}");
        }
    }
}
