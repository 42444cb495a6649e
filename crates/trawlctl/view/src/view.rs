//! Reads a capture file once, for everything that is shown of it.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::path::PathBuf;

use trawl_artifact::annex::{Annex, AnnexError};
use trawl_artifact::manifest::Manifest;
use trawl_artifact::verify::compare;
use trawl_artifact::{Measured, Verifier};
use trawl_decompress::{Compression, Decompressor};
use trawl_pcapng::{Packet, PacketReader, ReadError};

use crate::claims::{self, FrameHeaders, Unproved};
use crate::tally::Tally;
use crate::{Count, Slices};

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

/// A compressed file as it is stored.
#[derive(Clone, Debug)]
pub struct Compressed {
    pub format: Compression,
    pub size_bytes: u64,
    pub sha256: String,
}

/// Everything that is shown of a capture file.
#[derive(Debug)]
pub struct View {
    pub(crate) file: String,
    pub(crate) claim: Option<LoadedManifest>,
    pub(crate) annex: Option<Annex>,
    /// Of the content, so that a capture that was compressed later still matches its manifest.
    pub(crate) measured: Measured,
    pub(crate) compressed: Option<Compressed>,
    pub(crate) tally: Tally,
    /// Comments of the interface statistics in the file.
    pub(crate) statistics: Vec<String>,
    /// Differences from the manifest, or why the file could not be read to its end.
    pub(crate) problems: Vec<String>,
    pub(crate) unproved: Vec<Unproved>,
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
    /// Reads `source`, which may be compressed, to its end. `file` is its name for messages; `progress` is called with the bytes read so far.
    ///
    /// # Errors
    /// The file cannot be read, or is no capture file. One that breaks off later is shown as far as it goes.
    pub fn read(
        file: String,
        source: impl Read,
        claim: Option<LoadedManifest>,
        progress: impl Fn(u64),
    ) -> Result<Self, Error> {
        let (stored, position) = (RefCell::new(Some(Verifier::new())), Cell::new(0));
        let mut source = Inspected(source, |bytes: &[u8]| {
            if let Some(verifier) = stored.borrow_mut().as_mut() {
                verifier.push(bytes);
            }
            position.set(position.get() + bytes.len() as u64);
            progress(position.get());
        });
        let content = match Decompressor::new(&mut source) {
            Ok(content) => content,
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                return Err(Error::Format {
                    file,
                    source: error.into(),
                });
            }
            Err(source) => return Err(Error::Read { file, source }),
        };
        let format = content.compression();
        if format.is_none() {
            // The content is the file, and is hashed below.
            stored.take();
        }
        let mut verifier = Verifier::new();
        let mut content = Inspected(content, |bytes: &[u8]| verifier.push(bytes));
        let of_archive = claim
            .as_ref()
            .map(|claim| &claim.manifest)
            .filter(|manifest| manifest.archive.is_some());
        let mut frames = FrameHeaders::default();
        let Contents {
            tally,
            statistics,
            broken,
        } = match read_packets(&mut content, of_archive.and(Some(&mut frames))) {
            Ok(read) => read,
            Err(source) => return Err(Error::Format { file, source }),
        };
        let mut problems: Vec<String> = broken.iter().map(ToString::to_string).collect();
        // The hash covers the bytes after a broken block, too.
        match io::copy(&mut content, &mut io::sink()) {
            Ok(_) => {}
            Err(source) if format.is_none() => return Err(Error::Read { file, source }),
            Err(_) if matches!(broken, Some(ReadError::Io(_))) => {}
            Err(error) => problems.push(error.to_string()),
        }
        // And that of a compressed file covers the bytes after its damage.
        drop(content);
        if let Err(source) = io::copy(&mut source, &mut io::sink()) {
            return Err(Error::Read { file, source });
        }
        let compressed = format
            .zip(stored.take().map(Verifier::measure))
            .map(|(format, stored)| Compressed {
                format,
                size_bytes: stored.size_bytes,
                sha256: stored.sha256,
            });
        let measured = verifier.measure();
        if let Some(claim) = &claim
            && let Err(error) = compare(&claim.manifest, measured.clone())
        {
            problems.extend(error.mismatches.iter().map(ToString::to_string));
        }
        let unproved = of_archive
            .filter(|_| problems.is_empty())
            .map(|manifest| claims::check(manifest, &measured.salvageable.comments, &frames))
            .unwrap_or_default();
        Ok(Self {
            file,
            claim,
            annex: None,
            measured,
            compressed,
            tally,
            statistics,
            problems,
            unproved,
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

    /// `None` if the file is not compressed.
    pub fn compressed(&self) -> Option<&Compressed> {
        self.compressed.as_ref()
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

/// What was read of a file.
struct Contents {
    tally: Tally,
    /// The comments of the interface statistics.
    statistics: Vec<String>,
    /// The error that has ended the packets early.
    broken: Option<ReadError>,
}

fn read_packets(content: impl Read, mut frames: Option<&mut FrameHeaders>) -> Result<Contents, ReadError> {
    let (mut packets, mut tally) = (PacketReader::open(content)?, Tally::default());
    let mut packet = Packet::default();
    let broken = loop {
        match packets.read_packet(&mut packet) {
            Ok(true) => {
                tally.add(&packet);
                if let Some(frames) = frames.as_mut().filter(|_| !packet.is_context()) {
                    frames.add(&packet);
                }
            }
            end => break end.err(),
        }
    };
    Ok(Contents {
        tally,
        statistics: packets.statistics_comments().to_vec(),
        broken,
    })
}

/// Shows the bytes that are read through it to a function.
struct Inspected<R, F>(R, F);

impl<R: Read, F: FnMut(&[u8])> Read for Inspected<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        (self.1)(&buffer[..count]);
        Ok(count)
    }
}
