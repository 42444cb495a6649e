//! The join token of k3s: `[K10<hash of the cluster's CA>::]<credential>`. See "Token Format" in its manual.

/// It has no `Debug`.
#[derive(PartialEq, Eq)]
pub struct Token<'a> {
    /// SHA-256 in hex. Without it any server is trusted.
    pub ca_hash: Option<&'a str>,
    pub credential: Credential<'a>,
    /// It names the user `server`, who is an administrator. A short token names no user.
    pub is_server_token: bool,
}

#[derive(PartialEq, Eq)]
pub enum Credential<'a> {
    /// `id.secret`, from `k3s token create`.
    Bootstrap(&'a str),
    /// The password of the user `node`, whichever user the token names.
    Password(&'a str),
}

impl<'a> Token<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let (ca_hash, rest) = match text.strip_prefix("K10") {
            Some(full) => full.split_once("::").map(|(hash, rest)| (Some(hash), rest))?,
            None => (None, text),
        };
        let credential = match (is_bootstrap(rest), ca_hash) {
            (true, _) => Credential::Bootstrap(rest),
            (false, Some(_)) => Credential::Password(rest.split_once(':')?.1),
            (false, None) => Credential::Password(rest),
        };
        let is_hash = |hash: &str| hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_valid = ca_hash.is_none_or(is_hash)
            && credential != Credential::Password("")
            && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_valid.then_some(Self {
            ca_hash,
            credential,
            is_server_token: ca_hash.is_some() && rest.starts_with("server:"),
        })
    }
}

fn is_bootstrap(text: &str) -> bool {
    let is_part = |part: &str, length| {
        part.len() == length && part.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9'))
    };
    text.split_once('.')
        .is_some_and(|(id, secret)| is_part(id, 6) && is_part(secret, 16))
}

#[cfg(test)]
mod tests {
    use super::Credential::*;
    use super::*;

    #[test]
    fn parses_short_full_and_bootstrap_tokens() {
        let (hash, bootstrap) = ("ab".repeat(32), "abc123.0123456789abcdef");
        for (text, ca_hash, credential, is_server_token) in [
            ("a:b".into(), None, Password("a:b"), false),
            (bootstrap.into(), None, Bootstrap(bootstrap), false),
            (
                format!("K10{hash}::server:a:b"),
                Some(&*hash),
                Password("a:b"),
                true,
            ),
            (
                format!("K10{hash}::{bootstrap}"),
                Some(&*hash),
                Bootstrap(bootstrap),
                false,
            ),
        ] {
            assert!(
                Token::parse(&text)
                    == Some(Token {
                        ca_hash,
                        credential,
                        is_server_token
                    }),
                "{text}"
            );
        }
        for text in [
            "",
            "a b",
            "a\n",
            "K10",
            &format!("K10{hash}::node:"),
            &format!("K10{hash}::node"),
        ] {
            assert!(Token::parse(text).is_none(), "{text}");
        }
    }
}
