//! Ed25519 signatures of manifests.
//!
//! The signed message is [`DOMAIN`] and the output of [`Manifest::to_json`] without the signature. A reader cannot
//! write fields that it does not know, so for a manifest that has some it cuts the signature out of the stored text.
//! The signature must therefore stay the last field, in the layout that it has now.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pem::{EncodeConfig, LineEnding, Pem};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

use crate::manifest::{Manifest, ManifestError, Signature, StoredText};

/// Prefix of the signed message, so that no other signed document can pass for a manifest.
pub const DOMAIN: &[u8] = b"trawl.capture-manifest/v1 signature\n";

const PEM_LABEL: &str = "PRIVATE KEY";

/// The private key. `Debug` hides it.
pub struct SigningKey(Ed25519KeyPair);

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SigningKey(..)")
    }
}

/// Why a signature is invalid, or a manifest cannot be signed.
#[derive(Debug, thiserror::Error)]
pub enum SignatureError {
    #[error("the signing key must be one Ed25519 private key, PKCS #8 in PEM")]
    PrivateKey,
    #[error("no random numbers from the operating system")]
    NoRandomness,
    #[error("a public key must be 32 bytes in base64")]
    PublicKey,
    /// A point of small order: signatures for it can be forged.
    #[error("a public key is weak: anyone can forge signatures for it; create another one")]
    WeakKey,
    #[error("signature: the manifest is not signed")]
    Missing,
    #[error("signature: the manifest is signed with a key that is not trusted here")]
    Unknown,
    #[error("signature: does not match the manifest: it was changed after it was signed")]
    Wrong,
    #[error(transparent)]
    Manifest(#[from] ManifestError),
}

impl SigningKey {
    /// Generates a key, and its PEM file for [`SigningKey::from_pem`].
    ///
    /// # Errors
    /// [`SignatureError::NoRandomness`].
    pub fn generate() -> Result<(Self, String), SignatureError> {
        let random = ring::rand::SystemRandom::new();
        let der = Ed25519KeyPair::generate_pkcs8(&random).map_err(|_| SignatureError::NoRandomness)?;
        let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
        let text = pem::encode_config(&Pem::new(PEM_LABEL, der.as_ref()), config);
        Ok((Self::from_pem(&text)?, text))
    }

    /// Reads a PEM file as `trawlctl keys generate` and `openssl genpkey -algorithm ed25519` write it.
    ///
    /// # Errors
    /// [`SignatureError::PrivateKey`].
    pub fn from_pem(text: &str) -> Result<Self, SignatureError> {
        // The parser takes the lines before an empty one for headers.
        let lines = Vec::from_iter(text.lines().map(str::trim).filter(|line| !line.is_empty()));
        let blocks = pem::parse_many(lines.join("\n")).map_err(|_| SignatureError::PrivateKey)?;
        let key = match &blocks[..] {
            [key] if key.tag() == PEM_LABEL => key,
            _ => return Err(SignatureError::PrivateKey),
        };
        Ed25519KeyPair::from_pkcs8_maybe_unchecked(key.contents())
            .map(Self)
            .map_err(|_| SignatureError::PrivateKey)
    }

    /// The public key, 32 bytes in base64.
    pub fn public_key(&self) -> String {
        STANDARD.encode(self.0.public_key())
    }

    /// Signs the manifest, and replaces an existing signature. Drops unknown fields.
    ///
    /// # Errors
    /// The manifest contradicts itself.
    pub fn sign(&self, manifest: &mut Manifest) -> Result<(), SignatureError> {
        manifest.stored = StoredText::default();
        let message = message(manifest)?;
        manifest.signature = Some(Signature {
            public_key: self.public_key(),
            value: STANDARD.encode(self.0.sign(&message)),
        });
        Ok(())
    }
}

/// Public keys whose signatures are accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedKeys(Vec<[u8; 32]>);

impl TrustedKeys {
    /// Parses keys in base64.
    ///
    /// # Errors
    /// [`SignatureError::PublicKey`] or [`SignatureError::WeakKey`].
    pub fn parse<T: AsRef<str>>(texts: &[T]) -> Result<Self, SignatureError> {
        let key = |text: &T| {
            let key = STANDARD.decode(text.as_ref()).ok();
            let key = key.and_then(|key| key.try_into().ok());
            let key = key.ok_or(SignatureError::PublicKey)?;
            if is_weak(&key) {
                return Err(SignatureError::WeakKey);
            }
            Ok(key)
        };
        texts.iter().map(key).collect::<Result<_, _>>().map(Self)
    }

    /// Checks that a trusted key signed exactly this manifest.
    ///
    /// # Errors
    /// [`SignatureError::Missing`], [`SignatureError::Unknown`] or [`SignatureError::Wrong`].
    pub fn check(&self, manifest: &Manifest) -> Result<(), SignatureError> {
        let signature = manifest.signature.as_ref().ok_or(SignatureError::Missing)?;
        let named = STANDARD.decode(&signature.public_key).unwrap_or_default();
        let key = self.0.iter().find(|key| key[..] == named[..]);
        let key = UnparsedPublicKey::new(&ED25519, key.ok_or(SignatureError::Unknown)?);
        let value = STANDARD.decode(&signature.value).unwrap_or_default();
        let message = match manifest.stored_text() {
            Some(text) => stored_message(text, signature).ok_or(SignatureError::Wrong)?,
            None => message(manifest)?,
        };
        key.verify(&message, &value).map_err(|_| SignatureError::Wrong)
    }
}

/// Whether a key is a point of small order, such as 32 zero bytes. A constant signature is then valid for every eighth
/// message, and an attacker can vary a field until it is. RFC 8032 does not demand this check.
fn is_weak(key: &[u8; 32]) -> bool {
    /// The y coordinates of the points of order eight, little-endian.
    const ORDER_EIGHT: [[u8; 32]; 2] = [
        [
            0x26, 0xe8, 0x95, 0x8f, 0xc2, 0xb2, 0x27, 0xb0, 0x45, 0xc3, 0xf4, 0x89, 0xf2, 0xef, 0x98, 0xf0,
            0xd5, 0xdf, 0xac, 0x05, 0xd3, 0xc6, 0x33, 0x39, 0xb1, 0x38, 0x02, 0x88, 0x6d, 0x53, 0xfc, 0x05,
        ],
        [
            0xc7, 0x17, 0x6a, 0x70, 0x3d, 0x4d, 0xd8, 0x4f, 0xba, 0x3c, 0x0b, 0x76, 0x0d, 0x10, 0x67, 0x0f,
            0x2a, 0x20, 0x53, 0xfa, 0x2c, 0x39, 0xcc, 0xc6, 0x4e, 0xc7, 0xfd, 0x77, 0x92, 0xac, 0x03, 0x7a,
        ],
    ];
    let mut y = *key;
    // The sign of x.
    y[31] &= 0x7f;
    let zero_or_one = y[0] <= 1 && y[1..].iter().all(|b| *b == 0);
    // 2^255 - 20 to 2^255 - 18: minus one, zero and one.
    let around_the_modulus =
        (0xec..=0xee).contains(&y[0]) && y[31] == 0x7f && y[1..31].iter().all(|b| *b == 0xff);
    zero_or_one || around_the_modulus || ORDER_EIGHT.contains(&y)
}

fn message(manifest: &Manifest) -> Result<Vec<u8>, ManifestError> {
    let bare = Manifest {
        signature: None,
        stored: StoredText::default(),
        ..manifest.clone()
    };
    Ok([DOMAIN, &bare.to_json()?].concat())
}

/// The message of a stored manifest: every byte before its signature. `None` unless the signature ends the text.
fn stored_message(text: &[u8], Signature { public_key, value }: &Signature) -> Option<Vec<u8>> {
    let end = format!(
        ",\n  \"signature\": {{\n    \"publicKey\": \"{public_key}\",\n    \"value\": \"{value}\"\n  }}\n}}"
    );
    let fields = text.trim_ascii().strip_suffix(end.as_bytes())?;
    Some([DOMAIN, fields, b"\n}\n"].concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::tests::manifest;

    // Test key, made by `openssl genpkey -algorithm ed25519`.
    const PEM: &str = "-----BEGIN PRIVATE KEY-----
MC4CAQAwBQYDK2VwBCIEIP13aGx74e+Xcoz+MFFKrWpXr9vc7euBtMYCZMlVteh0
-----END PRIVATE KEY-----
";
    const PUBLIC: &str = "UyhsTJ6AQz9yPYBIDBsMxadfwAGL6TNALoUIX13i+28=";

    fn signed() -> Manifest {
        let mut manifest = manifest();
        SigningKey::from_pem(PEM).unwrap().sign(&mut manifest).unwrap();
        manifest
    }

    #[test]
    fn signature_is_valid_after_a_round_trip() {
        let stored = signed().to_json().unwrap();
        let read = Manifest::from_json(&stored).unwrap();
        TrustedKeys::parse(&[PUBLIC]).unwrap().check(&read).unwrap();
    }

    #[test]
    fn generates_different_keys_that_can_be_parsed() {
        let (key, text) = SigningKey::generate().unwrap();
        let mut manifest = manifest();
        SigningKey::from_pem(&text).unwrap().sign(&mut manifest).unwrap();
        let trusted = TrustedKeys::parse(&[key.public_key()]).unwrap();
        trusted.check(&manifest).unwrap();
        assert_ne!(SigningKey::generate().unwrap().1, text);
        assert!(text.lines().all(|line| line.len() <= 64), "{text}");
    }

    #[test]
    fn distinguishes_missing_wrong_and_unknown_signatures() {
        let trusted = TrustedKeys::parse(&[PUBLIC]).unwrap();
        assert!(matches!(trusted.check(&manifest()), Err(SignatureError::Missing)));
        let mut changed = signed();
        changed.packet_count += 1;
        assert!(matches!(trusted.check(&changed), Err(SignatureError::Wrong)));
        let others = TrustedKeys::parse(&["GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo="]).unwrap();
        assert!(matches!(others.check(&signed()), Err(SignatureError::Unknown)));
        let mut lying = signed();
        lying.signature.as_mut().unwrap().public_key = "GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo=".into();
        assert!(matches!(others.check(&lying), Err(SignatureError::Wrong)));
    }

    /// Puts a field that no version has first into the object that `opening` begins.
    fn with_field(text: &str, opening: &str) -> String {
        text.replacen(opening, &format!("{opening}\n  \"later\": [1],"), 1)
    }

    /// As a later version stores it, with a new field at the top and one in `bounds`.
    fn signed_by_a_later_version() -> String {
        let bare = String::from_utf8(manifest().to_json().unwrap()).unwrap();
        let bare = with_field(&with_field(&bare, "{"), "\"bounds\": {");
        let key = SigningKey::from_pem(PEM).unwrap();
        let value = STANDARD.encode(key.0.sign(&[DOMAIN, bare.as_bytes()].concat()));
        let fields = bare.strip_suffix("\n}\n").unwrap();
        format!(
            "{fields},\n  \"signature\": {{\n    \"publicKey\": \"{PUBLIC}\",\n    \"value\": \"{value}\"\n  }}\n}}\n"
        )
    }

    fn check_text(text: &str) -> Result<(), SignatureError> {
        TrustedKeys::parse(&[PUBLIC])?.check(&Manifest::from_json(text.as_bytes())?)
    }

    #[test]
    fn signed_unknown_fields_verify_and_are_written_again() {
        let text = signed_by_a_later_version();
        check_text(&text).unwrap();
        check_text(text.trim_end()).unwrap();
        let manifest = Manifest::from_json(text.as_bytes()).unwrap();
        assert_eq!(manifest.to_json().unwrap(), text.as_bytes());
    }

    #[test]
    fn signature_covers_unknown_fields() {
        let current = String::from_utf8(signed().to_json().unwrap()).unwrap();
        let later = signed_by_a_later_version();
        for changed in [
            with_field(&current, "{"),
            with_field(&current, "\"job\": {"),
            current.replace("\n}\n", ",\n  \"later\": 1\n}\n"),
            later.replace("\n}\n", ",\n  \"last\": 1\n}\n"),
            with_field(&later, "{"),
            later.replacen("[1]", "[2]", 1),
            later.replacen("\n  \"later\": [1],", "", 1),
            later.replace("\n  \"later\": [1],", ""),
            later.replace("node-1", "node-2"),
        ] {
            let result = check_text(&changed);
            assert!(
                matches!(result, Err(SignatureError::Wrong)),
                "{result:?}: {changed}"
            );
        }
        // The signature cannot cover itself.
        let result = check_text(&with_field(&current, "\"signature\": {"));
        assert!(matches!(result, Err(SignatureError::Manifest(_))), "{result:?}");
    }

    #[test]
    fn stored_text_does_not_vouch_for_changed_fields() {
        let trusted = TrustedKeys::parse(&[PUBLIC]).unwrap();
        let mut manifest = Manifest::from_json(signed_by_a_later_version().as_bytes()).unwrap();
        manifest.packet_count += 1;
        assert!(matches!(trusted.check(&manifest), Err(SignatureError::Wrong)));
        SigningKey::from_pem(PEM).unwrap().sign(&mut manifest).unwrap();
        check_text(str::from_utf8(&manifest.to_json().unwrap()).unwrap()).unwrap();
    }

    #[test]
    fn reformatted_manifest_without_unknown_fields_verifies() {
        check_text(&serde_json::json!(signed()).to_string()).unwrap();
    }

    /// Whether a signature made without the private key is valid for one of 200 messages.
    fn can_be_forged(key: &[u8; 32]) -> bool {
        let mut value = [0; 64];
        value[0] = 1;
        (0..200).any(|n: u32| {
            let key = UnparsedPublicKey::new(&ED25519, key);
            key.verify(&n.to_le_bytes(), &value).is_ok()
        })
    }

    #[test]
    fn refuses_weak_public_keys() {
        // y is 0, 1 and -1; the last two have order eight.
        for text in [
            "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
            "AQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
            "7P///////////////////////////////////////38=",
            "JuiVj8KyJ7BFw/SJ8u+Y8NXfrAXTxjM5sTgCiG1T/AU=",
            "xxdqcD1N2E+6PAt2DRBnDyogU/osOczGTsf9d5KsA3o=",
        ] {
            let key = STANDARD.decode(text).unwrap().try_into().unwrap();
            assert!(can_be_forged(&key), "{text}");
            assert!(
                matches!(TrustedKeys::parse(&[text]), Err(SignatureError::WeakKey)),
                "{text}"
            );
        }
        let good = STANDARD.decode(PUBLIC).unwrap().try_into().unwrap();
        assert!(!can_be_forged(&good) && TrustedKeys::parse(&[PUBLIC]).is_ok());
    }

    #[test]
    fn reads_a_key_as_editors_save_it() {
        for text in [
            PEM.replace('\n', "\r\n"),
            PEM.replace('\n', "\r\n\r\n"),
            PEM.replace('\n', "\r\r\n\r\r\n"),
            PEM.replace('\n', "\n  "),
            PEM.replace('\n', " "),
            format!("\u{feff}{PEM}"),
            format!("The key of our sensors:\n\n{PEM}\nKeep it secret."),
        ] {
            assert_eq!(
                SigningKey::from_pem(&text).unwrap().public_key(),
                PUBLIC,
                "{text:?}"
            );
        }
    }

    #[test]
    fn refuses_two_keys_and_a_block_of_another_kind() {
        let (_, second) = SigningKey::generate().unwrap();
        for text in [
            format!("{PEM}\n{second}"),
            PEM.replace("PRIVATE KEY", "CERTIFICATE"),
        ] {
            assert!(
                matches!(SigningKey::from_pem(&text), Err(SignatureError::PrivateKey)),
                "{text}"
            );
        }
    }

    #[test]
    fn generated_key_has_lines_of_64_letters_and_line_feeds() {
        let (_, text) = SigningKey::generate().unwrap();
        let lines = Vec::from_iter(text.split('\n'));
        assert_eq!((lines[0], lines[1].len()), ("-----BEGIN PRIVATE KEY-----", 64));
        assert_eq!(lines[3..], ["-----END PRIVATE KEY-----", ""]);
    }

    #[test]
    fn refuses_an_invalid_key_without_repeating_it() {
        for text in [
            "",
            "hunter2",
            "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----",
        ] {
            let error = SigningKey::from_pem(text).unwrap_err().to_string();
            assert!(!error.contains("hunter2"), "{error}");
        }
        assert!(TrustedKeys::parse(&["AAAA"]).is_err());
    }
}
