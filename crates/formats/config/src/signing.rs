//! Signing keys of an installation: one signs manifests, all of them are trusted.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use trawl_artifact::signature::TrustedKeys;

use crate::names::is_dns_subdomain;
use crate::store::Problem;

/// Default of [`Signing::secret`].
pub const DEFAULT_SECRET: &str = "trawl-manifest-key";
/// File name of the private key (Ed25519, PKCS #8 in PEM) inside the Secret.
pub const PRIVATE_KEY_FILE: &str = "private-key.pem";
/// Entry of the ConfigMap `trawl-config`, and so a file beside `trawl.yaml`, in which the operator lists the keys that it
/// has generated: one public key on each line, the current one first.
pub const GENERATED_KEYS_FILE: &str = "public-keys";
/// Annotation of the key's Secret with a copy of those keys. Until it is there, the chart puts it on the ConfigMap.
pub const KEYS_ANNOTATION: &str = "trawl.cloud/public-keys";
/// Where the sensors of root and the packaged service record their public keys, one file each, for `trawlctl` to trust.
/// It is no output directory, so nothing arrives there with a copy of a capture.
pub const MACHINE_KEYS_DIRECTORY: &str = "/var/lib/trawl-public-keys";
/// Most public keys: the others are trusted while keys are rotated.
const MAX_KEYS: usize = 4;

/// Like [`MACHINE_KEYS_DIRECTORY`], for the sensors of one user. `None` for a user without a home directory.
pub fn user_keys_directory() -> Option<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let of_home = std::env::home_dir().map(|home| home.join(".local/state"));
    // A relative path could lead into a directory of evidence.
    let state = state.into_iter().chain(of_home).find(|path| path.is_absolute())?;
    Some(state.join("trawl/public-keys"))
}

/// Keys for manifest signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Signing {
    /// Secret in the system namespace that holds [`PRIVATE_KEY_FILE`]; mounted into the runner alone.
    #[serde(default = "default_secret")]
    pub secret: String,
    /// Trusted public keys (32 bytes, base64), the current one first.
    pub public_keys: Vec<String>,
    /// Whether the operator generates the private key. Its public key is then trusted too.
    #[serde(default)]
    pub generate: bool,
}

impl Signing {
    /// Also trusts the keys in `generated`, the text of [`GENERATED_KEYS_FILE`], unless `generate` is off.
    pub fn trust_generated(&mut self, generated: &str) {
        if !self.generate {
            return;
        }
        for key in generated.split_whitespace() {
            if !self.public_keys.iter().any(|known| known == key) {
                self.public_keys.push(key.into());
            }
        }
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let mut found = Vec::new();
        let mut refuse = |field: String, problem: &str| {
            found.push(Problem {
                field,
                problem: problem.into(),
            });
        };
        if !is_dns_subdomain(&self.secret) {
            let problem = "must be the name of a Secret: up to 253 of a-z, 0-9, '-', '.'";
            refuse("signing.secret".into(), problem);
        }
        if self.public_keys.len() > MAX_KEYS || (self.public_keys.is_empty() && !self.generate) {
            let problem = "must be 1 to 4 keys; `trawlctl keys generate` makes one, or set signing.generate";
            refuse("signing.publicKeys".into(), problem);
        }
        for (n, key) in self.public_keys.iter().enumerate() {
            if TrustedKeys::parse(&[key]).is_err() {
                let problem = "must be an Ed25519 public key: 32 bytes in base64, as `trawlctl keys generate` prints it";
                refuse(format!("signing.publicKeys[{n}]"), problem);
            }
        }
        found
    }
}

fn default_secret() -> String {
    DEFAULT_SECRET.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_every_invalid_key_by_index() {
        let key = "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=";
        let signing = Signing {
            secret: "Secret".into(),
            generate: false,
            public_keys: vec![
                key.into(),
                "x".into(),
                key.replace("yo=", "yp="),
                "A".repeat(43) + "=",
            ],
        };
        let fields: Vec<_> = signing.problems().into_iter().map(|p| p.field).collect();
        assert_eq!(
            fields,
            [
                "signing.secret",
                "signing.publicKeys[1]",
                "signing.publicKeys[2]",
                "signing.publicKeys[3]"
            ]
        );
        let none = Signing {
            secret: default_secret(),
            public_keys: vec![],
            generate: false,
        };
        assert_eq!(none.problems()[0].field, "signing.publicKeys");
        assert_eq!(
            Signing {
                generate: true,
                ..none
            }
            .problems(),
            []
        );
    }

    #[test]
    fn generated_keys_are_trusted_only_when_asked_for() {
        for (generate, trusted) in [(false, &["own"][..]), (true, &["own", "new", "old"])] {
            let mut signing = Signing {
                secret: default_secret(),
                public_keys: vec!["own".into()],
                generate,
            };
            signing.trust_generated("new\nown\nold\n");
            assert_eq!(signing.public_keys, trusted);
        }
    }
}
