//! An OpenID Connect issuer that the API server trusts. There is one authentication configuration, so one test may use it.

use axum::{Json, Router};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};
use serde_json::json;
use trawl_fixtures::wait::Wait;
use trawl_testbed::gateway::{AUDIENCE, Site, kubeconfig_path};

use super::{api_server_accepts, serve_tls};

pub struct Issuer {
    url: String,
    key: EcdsaKeyPair,
}

impl Issuer {
    /// The API server accepts its tokens for the audience `kubernetes`, and also for that of the gateway.
    pub async fn start(site: &Site) -> Self {
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ES256, &random).expect("key");
        let key = EcdsaKeyPair::from_pkcs8(&ES256, pkcs8.as_ref(), &random).expect("key");
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let keys = json!([{"kty": "EC", "crv": "P-256", "alg": "ES256", "use": "sig",
            "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y)}]);
        // One document is both the discovery document and the key set.
        let url = serve_tls(site, |url| {
            let document = json!({"issuer": url, "jwks_uri": format!("{url}/keys"), "keys": keys,
                "id_token_signing_alg_values_supported": ["ES256"]});
            Router::new().fallback(async move || Json(document))
        });
        let issuer = Self { url: url.await, key };
        let authority = std::fs::read_to_string(&site.certificates.ca).expect("ca.crt");
        let configuration = json!({
            "apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "AuthenticationConfiguration",
            "jwt": [{
                "issuer": {"url": issuer.url, "certificateAuthority": authority,
                    "audiences": ["kubernetes", AUDIENCE], "audienceMatchPolicy": "MatchAny"},
                "claimMappings": {"username": {"claim": "sub", "prefix": "oidc:"}, "groups": {"claim": "groups", "prefix": ""}},
            }],
        });
        let file = kubeconfig_path().with_file_name("authentication.json");
        std::fs::write(file.with_extension("new"), configuration.to_string()).expect("configuration");
        std::fs::rename(file.with_extension("new"), file).expect("configuration");
        let token = issuer.token("probe", "none", "kubernetes");
        // If the API server misses the change of the file, it finds it by polling once a minute.
        let wait = Wait::new("the API server trusts the issuer").within(std::time::Duration::from_secs(120));
        wait.until(async || api_server_accepts(site, &token).await, |yes| *yes)
            .await
            .expect("issuer");
        issuer
    }

    /// An ID token for an hour.
    pub fn token(&self, user: &str, group: &str, audience: &str) -> String {
        let expiry = jiff::Timestamp::now().as_second() + 3600;
        let claims = json!({"iss": self.url, "sub": user, "groups": [group], "aud": audience, "exp": expiry});
        let signed = [json!({"alg": "ES256"}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = self
            .key
            .sign(&SystemRandom::new(), signed.as_bytes())
            .expect("signature");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}
