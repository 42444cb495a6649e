//! Writes what was gathered for a handover.

use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};

use jiff::Timestamp;
use trawl_client::Failure;
use trawl_client::download::PartFile;
use trawl_client::handover::{self, Member};
use trawl_search::filter::Id;
use trawl_view::Caveats;

pub struct Contents {
    /// The archive is named after it.
    pub id: Id,
    pub documents: Vec<(Member, Vec<u8>)>,
    pub captures: Vec<File>,
    /// What the README says that the handover lacks.
    pub caveats: Caveats,
}

/// Keeps the failure of its file, which has advice that an `io::Error` would lose.
struct PartWriter<'a> {
    part: &'a mut PartFile,
    failure: Option<Failure>,
}

impl Write for PartWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self.part.append(bytes) {
            Ok(()) => Ok(bytes.len()),
            Err(failure) => Err(io::Error::other(self.failure.insert(failure).to_string())),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Contents {
    pub fn write_to(self, part: &mut PartFile) -> Result<(), Failure> {
        part.restart()?;
        let mut writer = PartWriter { part, failure: None };
        let written = self.write(&mut writer);
        written.map_err(|error| writer.failure.unwrap_or_else(|| temporary_file_failure(&error)))
    }

    pub fn into_temporary_file(self) -> Result<File, Failure> {
        let written = tempfile::tempfile().and_then(|archive| self.write(&archive).map(|()| archive));
        written.map_err(|error| temporary_file_failure(&error))
    }

    fn write(self, output: impl Write) -> io::Result<()> {
        self.captures
            .iter()
            .try_for_each(|mut capture| capture.rewind())?;
        let captures = Vec::from_iter(&self.captures);
        let output = BufWriter::with_capacity(256 << 10, output);
        tokio::task::block_in_place(|| {
            handover::write(self.id, &self.documents, &captures, Timestamp::now(), output)
        })
    }
}

fn temporary_file_failure(error: &io::Error) -> Failure {
    Failure::new(format!("cannot use a temporary file: {error}"))
        .hint("set TMPDIR to a directory with space for the capture")
}
