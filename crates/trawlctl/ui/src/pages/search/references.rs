//! The references of a rule. Rules are outside input, so only known schemes become links, and only to HTTP or HTTPS.

use maud::{Markup, html};
use reqwest::Url;

use crate::html::encode;

/// What comes before the value of a scheme in its address.
const SCHEMES: [(&str, &str); 5] = [
    ("cve", "https://www.cve.org/CVERecord?id=CVE-"),
    ("exploitdb", "https://www.exploit-db.com/exploits/"),
    ("md5", "https://www.virustotal.com/gui/file/"),
    ("nessus", "https://www.tenable.com/plugins/nessus/"),
    ("sha256", "https://www.virustotal.com/gui/file/"),
];

/// `reference` is a scheme and a value, such as `cve,2021-44228`.
pub fn render(reference: &str) -> Markup {
    match target(reference) {
        // The address of this page has the secret path of the session.
        Some(target) => html! { a href=(target.address) rel="noreferrer" target="_blank" { (target.text) } },
        None => html! { (reference) },
    }
}

struct Target {
    address: String,
    text: String,
}

fn target(reference: &str) -> Option<Target> {
    let (scheme, value) = reference.split_once(',')?;
    let (scheme, value) = (scheme.trim().to_ascii_lowercase(), value.trim());
    if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return None;
    }
    if scheme == "url" {
        // The text is the parsed address, so that a link leads where it says.
        let address = String::from(web_address(value)?);
        return Some(Target {
            text: address.clone(),
            address,
        });
    }
    let (_, prefix) = SCHEMES.iter().find(|(known, _)| *known == scheme)?;
    let value = value.trim_start_matches("CVE-").trim_start_matches("cve-");
    Some(Target {
        address: format!("{prefix}{}", encode(value)),
        text: if scheme == "cve" {
            format!("CVE-{value}")
        } else {
            format!("{scheme} {value}")
        },
    })
}

/// Most rules leave out `https://`.
fn web_address(value: &str) -> Option<Url> {
    let has_scheme = value.split('/').next()?.ends_with(':');
    let url = Url::parse(&if has_scheme {
        value.into()
    } else {
        format!("https://{value}")
    })
    .ok()?;
    let is_web = ["http", "https"].contains(&url.scheme()) && url.domain()?.trim_matches('.').contains('.');
    (is_web && url.username().is_empty() && url.password().is_none()).then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_schemes_become_links_without_a_referrer() {
        for (reference, address) in [
            (
                "cve,2021-44228",
                "https://www.cve.org/CVERecord?id=CVE-2021-44228",
            ),
            (
                "CVE, CVE-2021-44228",
                "https://www.cve.org/CVERecord?id=CVE-2021-44228",
            ),
            ("md5,../a?b", "https://www.virustotal.com/gui/file/..%2Fa%3Fb"),
            ("url,example.com/a,b", "https://example.com/a,b"),
            (
                "url,http://example.com/\"><b>",
                "http://example.com/%22%3E%3Cb%3E",
            ),
        ] {
            let start = format!(r#"<a href="{address}" rel="noreferrer""#);
            assert!(render(reference).0.starts_with(&start), "{}", render(reference).0);
        }
    }

    #[test]
    fn everything_else_stays_text() {
        for reference in [
            "url,javascript:alert(1)",
            "url,javascript://example.com/%0Aalert(1)",
            "url,data:text/html,x",
            "url,file:///etc/passwd",
            "url,bank.example@evil.example/",
            "url,127.0.0.1:8750/",
            "url,../cut",
            "url,example.com/\u{202e}",
            "url,",
            "bugtraq,1234",
            "example.com",
        ] {
            assert_eq!(render(reference).0, reference);
        }
    }
}
