//! The flags by which the worker and the gateway find the engine.

use std::path::PathBuf;

use reqwest::Url;

/// Where the pods mount the Secret trawl-search.
const CREDENTIALS_DIRECTORY: &str = "/search";

/// Where VictoriaLogs is.
#[derive(Clone, Debug, clap::Args)]
pub struct EngineArgs {
    /// Address of VictoriaLogs, which keeps observations for searches. Without it, none are kept
    #[arg(long, hide = true, env = "TRAWL_SEARCH_URL", value_name = "URL", value_parser = parse_url)]
    pub search_url: Option<Url>,
    /// Address for inserts, where a cluster of VictoriaLogs has one of its own
    #[arg(long, hide = true, env = "TRAWL_SEARCH_INSERT_URL", value_name = "URL", value_parser = parse_url, requires = "search_url")]
    pub search_insert_url: Option<Url>,
    /// Tenant of VictoriaLogs
    #[arg(long, hide = true, env = "TRAWL_SEARCH_TENANT", value_name = "ACCOUNT:PROJECT", default_value = "0:0", value_parser = parse_tenant)]
    pub search_tenant: Tenant,
    /// Directory with the files for VictoriaLogs, each optional: ca.crt, and token or username and password
    #[arg(skip = CREDENTIALS_DIRECTORY)]
    pub search_credentials_dir: PathBuf,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Tenant {
    pub account: u32,
    pub project: u32,
}

impl EngineArgs {
    /// For the default tenant of the engine at `url`, without credentials.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn at(url: &str) -> Result<Self, String> {
        Ok(Self {
            search_url: Some(parse_url(url)?),
            search_insert_url: None,
            search_tenant: Tenant::default(),
            search_credentials_dir: CREDENTIALS_DIRECTORY.into(),
        })
    }
}

/// Ends its path with a slash, so that the engine's paths can follow a prefix.
fn parse_url(text: &str) -> Result<Url, String> {
    let mut url = Url::parse(text).map_err(|error| error.to_string())?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err("must begin with http:// or https://".into());
    }
    if !url.username().is_empty()
        || url.password().is_some()
        || url.query().is_some()
        || url.fragment().is_some()
    {
        return Err(
            "must have no user, password or query; credentials belong in the Secret trawl-search".into(),
        );
    }
    url.set_path(&format!("{}/", url.path().trim_end_matches('/')));
    Ok(url)
}

fn parse_tenant(text: &str) -> Result<Tenant, &'static str> {
    let tenant = text.split_once(':').and_then(|(account, project)| {
        Some(Tenant {
            account: account.parse().ok()?,
            project: project.parse().ok()?,
        })
    });
    tenant.ok_or("must be two numbers, such as 12:0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_keeps_its_prefix_and_has_no_credentials() {
        let joined = parse_url("https://logs.example/vl")
            .unwrap()
            .join("select/logsql/query");
        assert_eq!(
            joined.unwrap().as_str(),
            "https://logs.example/vl/select/logsql/query"
        );
        for text in [
            "logs.example:9428",
            "https://u:p@logs.example",
            "https://logs.example/?a=b",
            "",
        ] {
            assert!(parse_url(text).is_err(), "{text}");
        }
    }
}
