//! What the gateway gets as a bearer token: a ticket, or a token for its audience. Never a credential of the API server.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use tokio::time::timeout;
use trawl_api::names::GATEWAY_AUDIENCE;

use super::response::TransferError;
use super::ticket::{self, Purpose};
use super::token::{self, ADVICE, Token, TokenSource};
use crate::Failure;
use crate::connect::Cluster;

/// Time for the API server to say whether it accepts a token. A download with a token does not need the API server.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(5);

/// The credentials for the requests about one capture, or for searches.
pub struct Credentials<'a> {
    pub source: &'a TokenSource,
    pub cluster: Option<&'a Cluster>,
    pub purpose: Purpose,
}

impl Credentials<'_> {
    /// A token for one request.
    pub async fn token(&self) -> Result<Token, TransferError> {
        let token = match self.source {
            TokenSource::Kubeconfig => return self.of_kubeconfig().await,
            TokenSource::Given(token) => token.clone(),
            TokenSource::Shell(command) => token::of_shell(command).await?,
        };
        self.refuse_cluster_token(&token).await?;
        Ok(token)
    }

    async fn of_kubeconfig(&self) -> Result<Token, TransferError> {
        let cluster = self
            .cluster
            .ok_or_else(|| Failure::usage("--token-stdin or --token-exec is needed without a kubeconfig"))?;
        let client = cluster.client().await?;
        let error = match ticket::create(&client, &cluster.namespace, &self.purpose).await {
            Ok(token) => return Ok(token),
            Err(error) => error,
        };
        // A context may exist for downloads alone, with a plugin whose tokens only the gateway accepts.
        if let Some(plugin) = cluster
            .exec_plugin()
            .filter(|_| is_unauthenticated(&error) || !matches!(error, kube::Error::Api(_)))
        {
            let token = token::of_plugin(&plugin).await?;
            if Claims::of(&token).is_some_and(|claims| claims.audiences == [GATEWAY_AUDIENCE]) {
                self.refuse_cluster_token(&token).await?;
                return Ok(token);
            }
        }
        Err(ticket::explain(&cluster.namespace, &self.purpose, &error))
    }

    async fn refuse_cluster_token(&self, token: &Token) -> Result<(), Failure> {
        let refuse = |problem: &str| {
            Failure::new(format!("the token was not sent to the gateway: {problem}")).hint(format!(
                "leave out --token-exec and --token-stdin, or give a token for the gateway alone, {ADVICE}"
            ))
        };
        if let Some(claims) = Claims::of(token) {
            if !claims.audiences.iter().any(|name| name == GATEWAY_AUDIENCE) {
                return Err(refuse(&format!("it is not for the audience {GATEWAY_AUDIENCE}")));
            }
            // The usual case is decided here, because each refusal is an error in the log of the API server.
            if claims.is_service_account && claims.audiences.len() == 1 {
                return Ok(());
            }
        }
        let Some(cluster) = self.cluster else {
            return Ok(());
        };
        if cluster.has_token(token.expose()) {
            return Err(refuse("it is a token of your kubeconfig"));
        }
        let Ok(client) = cluster.client_with_token(token.expose()).await else {
            return Ok(());
        };
        match timeout(REVIEW_TIMEOUT, ticket::whoami(&client)).await {
            Ok(Ok(_)) => Err(refuse("the API server accepts it")),
            Ok(Err(kube::Error::Api(status))) if status.code == 403 => {
                Err(refuse("the API server accepts it"))
            }
            Ok(Err(error)) if is_unauthenticated(&error) => Ok(()),
            _ if Claims::of(token).is_some_and(|claims| claims.audiences.len() > 1) => Err(refuse(
                "it has other audiences too, and the API server cannot say whether it accepts it",
            )),
            _ => Ok(()),
        }
    }
}

fn is_unauthenticated(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if status.code == 401)
}

/// What a JSON Web Token says about itself. Its signature is not verified.
#[derive(Debug, PartialEq, Eq)]
struct Claims {
    audiences: Vec<String>,
    is_service_account: bool,
}

impl Claims {
    /// `None` for other tokens.
    fn of(token: &Token) -> Option<Self> {
        let payload = URL_SAFE_NO_PAD.decode(token.expose().split('.').nth(1)?).ok()?;
        let claims = serde_json::from_slice::<Value>(&payload)
            .ok()
            .filter(Value::is_object)?;
        let audiences = match &claims["aud"] {
            Value::String(one) => vec![one.clone()],
            many => serde_json::from_value(many.clone()).unwrap_or_default(),
        };
        Some(Self {
            audiences,
            is_service_account: claims.get("kubernetes.io").is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn token_for_another_audience_is_refused_without_a_cluster() {
        for (claims, is_sent) in [
            (r#"{"aud":"trawl-artifact-gateway"}"#, true),
            (r#"{"aud":["trawl-artifact-gateway"],"kubernetes.io":{}}"#, true),
            (
                r#"{"aud":["https://kubernetes.default.svc"],"kubernetes.io":{}}"#,
                false,
            ),
            (r#"{"aud":7}"#, false),
            (r#"{"iss":"kubernetes/serviceaccount"}"#, false),
            ("no JSON", true),
        ] {
            let source = TokenSource::Shell(format!("echo e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims)));
            let credentials = Credentials {
                source: &source,
                cluster: None,
                purpose: Purpose::Search,
            };
            assert_eq!(credentials.token().await.is_ok(), is_sent, "{claims}");
        }
    }
}
