//! Checks the gateway and its certificate.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reqwest::StatusCode;
use reqwest::tls::TlsInfo;

use super::CheckContext;
use super::check::Check;
use crate::download::connect_gateway;

const ADDRESS: &str = "gateway URL";
const CERTIFICATE: &str = "certificate";
/// A certificate that expires sooner should have been renewed.
const SOON: SignedDuration = SignedDuration::from_hours(14 * 24);

/// Sends a request without a token to the root of the gateway.
pub async fn check_all(context: &CheckContext) -> Vec<Check> {
    let (url, client) = match connect_gateway(&context.client, &context.namespace).await {
        Ok(found) => found,
        Err(failure) => {
            return vec![Check::warn(
                ADDRESS,
                failure.to_string(),
                "without it, trawlctl capture download needs --gateway and --gateway-ca",
            )];
        }
    };
    let answer = match client.get(url.clone()).send().await {
        Ok(answer) => answer,
        Err(error) => {
            let found = format!(
                "{url} cannot be reached: {}",
                crate::connect::causes(&error.without_url())
            );
            let advice = "is it the address that this machine can use, and does ca.crt in the ConfigMap trawl-gateway \
                          hold the authority of its certificate?";
            return vec![Check::fail(ADDRESS, found, advice)];
        }
    };
    let lasts = answer
        .extensions()
        .get::<TlsInfo>()
        .and_then(|info| not_after(info.peer_certificate()?));
    let certificate = match lasts {
        Some(end) => check_expiry(end, Timestamp::now()),
        None => Check::skip(
            CERTIFICATE,
            "its end cannot be read",
            "look at it with openssl s_client",
        ),
    };
    // A gateway has nothing at its root, and names each request.
    let is_gateway =
        answer.status() == StatusCode::NOT_FOUND && answer.headers().contains_key("x-request-id");
    let address = match is_gateway {
        true => Check::ok(ADDRESS, format!("{url} answers and is trusted")),
        false => Check::fail(
            ADDRESS,
            format!("{url} answers {}, which no Trawl gateway does", answer.status()),
            "set url in the ConfigMap trawl-gateway to where the gateway is",
        ),
    };
    vec![address, certificate]
}

fn not_after(der: &[u8]) -> Option<Timestamp> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
}

fn check_expiry(end: Timestamp, now: Timestamp) -> Check {
    let left = end.duration_since(now);
    let found = format!("of the gateway, valid until {end}");
    let advice = "renew the Secret trawl-gateway-tls; the gateway takes a new one up by itself";
    if left <= SignedDuration::ZERO {
        return Check::fail(CERTIFICATE, found, advice);
    }
    match left < SOON {
        true => Check::warn(CERTIFICATE, found, advice),
        false => Check::ok(CERTIFICATE, found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::check::Outcome;

    #[test]
    fn a_certificate_is_complained_about_before_it_ends() {
        let now: Timestamp = "2026-03-01T00:00:00Z".parse().expect("time");
        for (end, outcome) in [
            ("2026-02-28T23:59:59Z", Outcome::Fail),
            ("2026-03-01T00:00:00Z", Outcome::Fail),
            ("2026-03-10T00:00:00Z", Outcome::Warn),
            ("2026-03-16T00:00:00Z", Outcome::Ok),
        ] {
            assert_eq!(
                check_expiry(end.parse().expect("time"), now).outcome,
                outcome,
                "{end}"
            );
        }
    }
}
