//! Reads a capture file once, for everything that is shown of it.

use std::fmt;
use std::io::{self, BufReader, Read};
use std::path::PathBuf;

use trawl_artifact::annex::{Annex, AnnexError};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verify::compare;
use trawl_artifact::{Measured, Verifier};
use trawl_pcapng::{PacketReader, ReadError};

use crate::tally::Tally;
use crate::{Count, Slices};

/// Bytes that are read at once.
const READ_SIZE: usize = 256 * 1024;

/// A manifest with the state of its signature.
#[derive(Clone, Debug)]
pub struct LoadedManifest {
    pub manifest: Manifest,
    pub path: PathBuf,
    pub signature: SignatureCheck,
}

/// What is known of the signature of a manifest. One whose signature is wrong is never loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureCheck {
    Verified,
    NotChecked,
    NotSigned,
}

impl fmt::Display for SignatureCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Verified => "signature verified",
            Self::NotChecked => "signature not checked: give --manifest-key",
            Self::NotSigned => "not signed",
        })
    }
}

/// Everything that is shown of a capture file.
#[derive(Debug)]
pub struct View {
    pub(crate) file: String,
    pub(crate) claim: Option<LoadedManifest>,
    pub(crate) annex: Option<Annex>,
    pub(crate) measured: Measured,
    pub(crate) tally: Tally,
    /// Comments of the interface statistics in the file.
    pub(crate) statistics: Vec<String>,
    /// Differences from the manifest, or why the file could not be read to its end.
    pub(crate) problems: Vec<String>,
}

/// Why there is nothing to show.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read {file}: {source}")]
    Read { file: String, source: io::Error },
    #[error("{file}: {source}")]
    Format { file: String, source: ReadError },
}

impl View {
    /// Reads `source` to its end. `file` is its name for messages; `progress` is called with the bytes read so far.
    ///
    /// # Errors
    /// The file cannot be read, or is no capture file. One that breaks off later is shown as far as it goes.
    pub fn read(
        file: String,
        source: impl Read,
        claim: Option<LoadedManifest>,
        progress: impl Fn(u64),
    ) -> Result<Self, Error> {
        let mut hashing = VerifyingReader {
            source,
            verifier: Verifier::new(),
            position: 0,
            progress,
        };
        let mut tally = Tally::default();
        let (statistics, broken) = {
            let buffered = BufReader::with_capacity(READ_SIZE, &mut hashing);
            let mut packets = match PacketReader::open(buffered) {
                Ok(packets) => packets,
                Err(source) => return Err(Error::Format { file, source }),
            };
            let broken = loop {
                match packets.next_packet() {
                    Ok(Some(packet)) => tally.add(&packet),
                    Ok(None) => break None,
                    // Such a file is not damaged.
                    Err(source @ ReadError::LinkType { .. }) if claim.is_none() => {
                        return Err(Error::Format { file, source });
                    }
                    Err(error) => break Some(error.to_string()),
                }
            };
            (packets.statistics_comments().to_vec(), broken)
        };
        // The hash covers the bytes after a broken block, too.
        if let Err(source) = io::copy(&mut hashing, &mut io::sink()) {
            return Err(Error::Read { file, source });
        }
        let measured = hashing.verifier.measure();
        let mut problems: Vec<String> = broken.into_iter().collect();
        if let Some(claim) = &claim
            && let Err(error) = compare(&claim.manifest, measured.clone())
        {
            problems.extend(error.mismatches.iter().map(ToString::to_string));
        }
        Ok(Self {
            file,
            claim,
            annex: None,
            measured,
            tally,
            statistics,
            problems,
        })
    }

    /// Also shows what the switch lost.
    ///
    /// # Errors
    /// `json` is not the annex of this file.
    pub fn add_annex(&mut self, json: &[u8]) -> Result<(), AnnexError> {
        self.annex = Some(Annex::from_json(json, &self.measured.sha256)?);
        Ok(())
    }

    /// One screen for people, with the `flows` largest flows. `ascii` is for pipes.
    pub fn text(&self, flows: usize, ascii: bool) -> String {
        crate::text::text(self, flows, ascii)
    }

    /// The same for programs, under the names that the manifest uses.
    pub fn json(&self, flows: usize) -> serde_json::Value {
        crate::report::report(self, flows)
    }

    /// The name that the file was read under.
    pub fn name(&self) -> &str {
        &self.file
    }

    pub fn manifest(&self) -> Option<&Manifest> {
        self.claim.as_ref().map(|claim| &claim.manifest)
    }

    /// `None` without a manifest.
    pub fn signature(&self) -> Option<SignatureCheck> {
        self.claim.as_ref().map(|claim| claim.signature)
    }

    pub fn annex(&self) -> Option<&Annex> {
        self.annex.as_ref()
    }

    pub fn measured(&self) -> &Measured {
        &self.measured
    }

    /// All packets.
    pub fn count(&self) -> Count {
        self.tally.count
    }

    /// Protocols by bytes, the largest first.
    pub fn protocols(&self) -> Vec<(&str, Count)> {
        self.tally.by_protocol()
    }

    /// Packets over time; `None` if no packet has a time.
    pub fn timeline(&self) -> Option<Slices> {
        self.tally.timeline.slices()
    }

    /// In which the file is not what its manifest says, or why it could not be read to its end.
    pub fn problems(&self) -> &[String] {
        &self.problems
    }
}

/// Hashes and verifies the bytes that are read through it.
struct VerifyingReader<R, P> {
    source: R,
    verifier: Verifier,
    position: u64,
    progress: P,
}

impl<R: Read, P: Fn(u64)> Read for VerifyingReader<R, P> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        self.verifier.push(&buffer[..count]);
        self.position += count as u64;
        (self.progress)(self.position);
        Ok(count)
    }
}
