//! Commands as requests to the REST interface, over HTTPS.

use std::error::Error;
use std::io;

use reqwest::{Client, RequestBuilder};
use rustls::CertificateError;
use serde_json::json;
use trawl_api::Reason;
use trawl_lifecycle::mirror::Problem;

use crate::command::{Carrier, Command, CommandError, Row, Value, append, malformed, parse_rows};
use crate::credential::Trust;

pub struct Rest {
    client: Result<Client, Problem>,
    address: String,
    username: String,
    password: String,
}

impl Rest {
    pub fn new(address: String, username: String, password: String, trust: Trust) -> Self {
        // A proxy or a redirect would take the password elsewhere.
        let builder = Client::builder()
            .https_only(true)
            .http1_only()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none());
        let builder = match trust {
            Trust::Authorities(authorities) => builder.tls_certs_only(authorities),
            Trust::InsecureSkipVerify => builder.tls_danger_accept_invalid_certs(true),
        };
        Self {
            client: builder.build().map_err(connection_problem),
            address,
            username,
            password,
        }
    }

    fn request(&self, command: Command<'_>) -> Result<RequestBuilder, Problem> {
        let (client, base) = (self.client.clone()?, format!("https://{}/rest", self.address));
        let request = match command {
            Command::Get(menu, _) => client.get(format!("{base}/{}", menu.path())),
            Command::Print(menu, properties) => client.get(format!(
                "{base}/{}?.proplist={}",
                menu.path(),
                properties.join(",")
            )),
            // Unlike PATCH, this form is known to work on the switch menus of real devices.
            Command::Set(menu, id, values) => {
                let mut body = json!({".id": id.as_str()});
                for (property, value) in values {
                    body[property] = match value {
                        Value::Flag(flag) => flag.to_string().into(),
                        Value::Port(port) => port.unwrap_or("none").into(),
                    };
                }
                client.post(format!("{base}/{}/set", menu.path())).json(&body)
            }
        };
        Ok(request.basic_auth(&self.username, Some(&self.password)))
    }
}

#[async_trait::async_trait]
impl Carrier for Rest {
    async fn send(&mut self, command: Command<'_>) -> Result<Vec<Row>, CommandError> {
        let mut response = self.request(command)?.send().await.map_err(connection_problem)?;
        let mut body = Vec::new();
        while let Some(piece) = response.chunk().await.map_err(connection_problem)? {
            append(&mut body, &piece)?;
        }
        parse_response(response.status().as_u16(), &body)
    }
}

pub fn parse_response(status: u16, body: &[u8]) -> Result<Vec<Row>, CommandError> {
    // Names and comments are in the code page of the program that entered them.
    let body = String::from_utf8_lossy(body);
    let fail = |reason, message: &str| Err(Problem::new(reason, message).into());
    match status {
        401 => fail(
            Reason::DeviceRefused,
            "the device refused the login; check username and password, and that the group of the user has the policy rest-api",
        ),
        200 | 404 if body.trim_start().starts_with('<') => fail(
            Reason::DeviceUnsupported,
            "found a web page in place of the REST interface, as on RouterOS 6; RouterOS 7 is needed",
        ),
        200..300 if body.is_empty() => Ok(Vec::new()),
        200..300 => Ok(parse_rows(&body)?),
        _ => {
            let error = serde_json::from_str::<serde_json::Value>(&body).unwrap_or_default();
            let text = error["detail"].as_str().or(error["message"].as_str());
            Err(CommandError::Rejected(
                text.ok_or_else(|| malformed(&format!("is HTTP {status}")))?
                    .into(),
            ))
        }
    }
}

fn connection_problem(error: reqwest::Error) -> Problem {
    let error = error.without_url();
    let cause = root_cause(&error);
    let unreachable = |message| Problem::new(Reason::DeviceUnreachable, message);
    match cause.downcast_ref() {
        Some(rustls::Error::InvalidCertificate(error)) => Problem::new(
            Reason::DeviceUntrusted,
            format!("the certificate of the device {}", certificate_problem(error)),
        ),
        Some(_) => unreachable(format!(
            "TLS failed ({cause}); check that /ip/service www-ssl has a certificate and this port"
        )),
        None => unreachable(format!(
            "the connection failed ({cause}); check the address in the Secret, /ip/service www-ssl, and firewalls or NetworkPolicies on the way"
        )),
    }
}

fn root_cause<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    // The `source` of an io::Error skips the error that it wraps.
    match error.downcast_ref().and_then(io::Error::get_ref) {
        Some(wrapped) => root_cause(wrapped),
        None => error.source().map_or(error, root_cause),
    }
}

fn certificate_problem(error: &CertificateError) -> &'static str {
    use CertificateError::*;
    match error {
        Expired | ExpiredContext { .. } => "has expired; issue a new one",
        NotValidYet | NotValidYetContext { .. } => {
            "is not valid yet; set the clock of the device and issue a new one"
        }
        NotValidForName | NotValidForNameContext { .. } => {
            "has no subject-alt-name for the address in the Secret; issue one that has"
        }
        UnknownIssuer | BadSignature => {
            "is not signed by ca.crt; if it was replaced on purpose, put the new CA certificate into ca.crt"
        }
        _ => {
            "is not a server certificate; issue one with key-usage=tls-server from a separate CA, and put the CA certificate into ca.crt"
        }
    }
}
