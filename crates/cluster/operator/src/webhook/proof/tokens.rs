//! The tokens in the secret path.

use std::time::Duration;

use subtle::ConstantTimeEq as _;
use tokio::time::Instant;

/// Age at which a token is replaced.
const LIFETIME: Duration = Duration::from_secs(3600);
/// How long a replaced token is accepted, for API servers that have not loaded the next one.
const OVERLAP: Duration = Duration::from_secs(60);
const RANDOM_BYTES: usize = 24;

/// The token of the webhook configuration, and those that it has replaced.
#[derive(Default)]
pub struct Tokens {
    /// With the time at which this replica first saw it.
    current: Option<(String, Instant)>,
    /// With the time of their replacement.
    replaced: Vec<(String, Instant)>,
}

impl Tokens {
    /// Notes the token that the configuration has now.
    pub fn set_current(&mut self, token: &str, now: Instant) {
        if self.current.as_ref().is_some_and(|(current, _)| current == token) {
            return;
        }
        self.replaced.retain(|(_, at)| now < *at + OVERLAP);
        let before = self.current.replace((token.into(), now));
        self.replaced.extend(before.map(|(token, _)| (token, now)));
    }

    /// The current token, unless it is due to be replaced.
    pub fn fresh(&self, now: Instant) -> Option<&str> {
        let (token, since) = self.current.as_ref()?;
        (now < *since + LIFETIME).then_some(token)
    }

    pub fn accepts(&self, token: &str, now: Instant) -> bool {
        let replaced = self.replaced.iter().filter(|(_, at)| now < *at + OVERLAP);
        let mut known = self.current.iter().chain(replaced);
        known.any(|(known, _)| known.as_bytes().ct_eq(token.as_bytes()).into())
    }
}

/// A random token. A segment of the path of a webhook must be a DNS name.
pub fn generate() -> Result<String, getrandom::Error> {
    let mut bytes = [0; RANDOM_BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}

/// Whether the text has the form of a generated token.
pub fn is_token(text: &str) -> bool {
    text.len() == 2 * RANDOM_BYTES && text.bytes().all(|b| b.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_token_is_accepted_for_a_minute() {
        let (mut tokens, now) = (Tokens::default(), Instant::now());
        assert!(!tokens.accepts("", now));
        tokens.set_current("first", now);
        tokens.set_current("second", now);
        let accepted = |at| ["first", "second", "secon", ""].map(|token| tokens.accepts(token, at));
        assert_eq!(accepted(now), [true, true, false, false]);
        assert_eq!(accepted(now + OVERLAP), [false, true, false, false]);
    }

    #[test]
    fn token_is_due_an_hour_after_it_was_first_seen() {
        let (mut tokens, now, token) = (Tokens::default(), Instant::now(), generate().unwrap());
        assert!(is_token(&token) && token != generate().unwrap());
        tokens.set_current(&token, now);
        tokens.set_current(&token, now + OVERLAP);
        assert_eq!(tokens.fresh(now + OVERLAP), Some(token.as_str()));
        assert_eq!(tokens.fresh(now + LIFETIME), None);
    }
}
