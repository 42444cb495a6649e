//! Checks the gateway and its certificate.

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use reqwest::tls::TlsInfo;
use reqwest::{Response, StatusCode};

use super::CheckContext;
use super::check::Check;
use crate::Failure;
use crate::connect::Proxies;
use crate::download::{Route, Routes, TransferError, discover};

const ADDRESS: &str = "gateway URL";
const CERTIFICATE: &str = "certificate";
/// A certificate that expires sooner should have been renewed.
const SOON: SignedDuration = SignedDuration::from_hours(14 * 24);

/// Sends a request without a token to the root of the gateway, on the routes that a download takes.
pub async fn check_all(context: &CheckContext, proxies: &Proxies) -> Vec<Check> {
    let Routes { first, second, .. } = match discover(&context.client, &context.namespace, proxies, None)
        .await
    {
        Ok(routes) => routes,
        Err(failure) => {
            let advice = "correct it; until then, trawlctl capture download needs --gateway and --gateway-ca";
            return vec![Check::warn(ADDRESS, failure.to_string(), advice)];
        }
    };
    let Route::Direct { url, .. } = &first else {
        return vec![check_without_url(&first).await];
    };
    let error = match probe(&first).await {
        Ok(answer) => {
            return vec![
                Check::ok(ADDRESS, format!("{url} answers and is trusted")),
                check_certificate(&answer),
            ];
        }
        Err(error) => error,
    };
    let advice = "check in the ConfigMap trawl-gateway that this machine can reach url, and that ca.crt contains the \
                  gateway's CA. Remove url if the gateway is not exposed";
    let mut found = error.failure().to_string();
    if let Some(second) = second {
        match probe(&second).await {
            Ok(_) => {
                return vec![Check::warn(
                    ADDRESS,
                    format!("downloads go through the API server: {found}"),
                    advice,
                )];
            }
            Err(error) => found = format!("{found}; {}", error.failure()),
        }
    }
    vec![Check::fail(ADDRESS, found, advice)]
}

async fn check_without_url(route: &Route) -> Check {
    let Err(error) = probe(route).await else {
        return Check::ok(
            ADDRESS,
            "no URL is published; the gateway answers through the API server",
        );
    };
    check_unreachable(error.failure())
}

fn check_unreachable(failure: &Failure) -> Check {
    let found = format!("no URL is published, and {failure}");
    let advice = failure.advice().unwrap_or_default();
    // A user who lacks the role for this route may be giving --gateway.
    match failure.is_missing_role() {
        true => Check::warn(ADDRESS, found, advice),
        false => Check::fail(ADDRESS, found, advice),
    }
}

async fn probe(route: &Route) -> Result<Response, TransferError> {
    let answer = route.send(&[""], None, Default::default(), None).await?;
    // A gateway has nothing at its root.
    match answer.status() {
        StatusCode::NOT_FOUND => Ok(answer),
        status => Err(TransferError::retryable(format!(
            "{route} answers {status}, which no Trawl gateway does"
        ))),
    }
}

fn check_certificate(answer: &Response) -> Check {
    let info = answer.extensions().get::<TlsInfo>();
    match info.and_then(|info| not_after(info.peer_certificate()?)) {
        Some(end) => check_expiry(end, Timestamp::now()),
        None => Check::skip(
            CERTIFICATE,
            "its expiry date cannot be read",
            "look at it with openssl s_client",
        ),
    }
}

fn not_after(der: &[u8]) -> Option<Timestamp> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    Timestamp::from_second(certificate.validity().not_after.timestamp()).ok()
}

fn check_expiry(end: Timestamp, now: Timestamp) -> Check {
    let left = end.duration_since(now);
    let found = format!("of the gateway, valid until {end}");
    let advice = "renew the Secret trawl-gateway-tls, which the gateway reloads; if the operator issues the certificate, see its log";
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
    use crate::download::ticket::ROLE_HINT;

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

    #[test]
    fn missing_role_is_a_warning_whatever_the_advice_says() {
        for advice in [ROLE_HINT, "other words"] {
            let failure = Failure::new("denied").hint(advice);
            assert_eq!(check_unreachable(&failure).outcome, Outcome::Fail);
            assert_eq!(check_unreachable(&failure.missing_role()).outcome, Outcome::Warn);
        }
    }
}
