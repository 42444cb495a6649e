//! The value of `--manifest-key`: public keys, or a file of them.

use std::fs::File;
use std::io::{self, ErrorKind, Read};

use trawl_artifact::signature::{SignatureError, TrustedKeys};

use crate::{Failure, text_file};

const MAX_FILE_BYTES: u64 = 64 << 10;

/// It is read once, because the file may be a pipe. Its error is not left to clap, which would print the value, and that
/// may be a private key.
#[derive(Clone, Debug)]
pub struct KeyArgument(Result<Vec<String>, String>);

impl From<&str> for KeyArgument {
    fn from(value: &str) -> Self {
        Self(match split_keys(value) {
            Err(SignatureError::PublicKey) => match File::open(value).and_then(read_text) {
                Ok(text) => split_keys(&text).map_err(|error| format!("{value}: {error}")),
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename) => {
                    Err("it is neither a public key of 32 bytes in base64, nor the name of a file".into())
                }
                Err(error) => Err(format!("cannot read {value}: {error}")),
            },
            keys => keys.map_err(|error| error.to_string()),
        })
    }
}

fn read_text(file: File) -> io::Result<String> {
    io::read_to_string(text_file::open(file)?.take(MAX_FILE_BYTES))
}

/// One or more valid keys, with white space around them.
fn split_keys(text: &str) -> Result<Vec<String>, SignatureError> {
    let words = text.trim_start_matches('\u{feff}').split_whitespace();
    let keys = Vec::from_iter(words.map(String::from));
    if keys.is_empty() {
        return Err(SignatureError::PublicKey);
    }
    TrustedKeys::parse(&keys).map(|_| keys)
}

/// The keys of `--manifest-key`; `None` without the flag.
pub fn parse_keys(arguments: &[KeyArgument]) -> Result<Option<TrustedKeys>, Failure> {
    if arguments.is_empty() {
        return Ok(None);
    }
    let keys: Result<Vec<_>, _> = arguments.iter().map(|argument| argument.0.clone()).collect();
    keys.and_then(|keys| TrustedKeys::parse(&keys.concat()).map_err(|error| error.to_string()))
        .map(Some)
        .map_err(|problem| Failure::usage(format!("--manifest-key: {problem}")))
}
