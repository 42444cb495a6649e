//! Takes the bytes of one side or of one HTTP body out of a connection.

use std::ops::ControlFlow;

use crate::{Capture, Content, Error, Note, Piece, Side, Transcript};

const MAX_LISTED_PROBLEMS: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extract {
    /// As they were sent.
    Side(Side),
    /// Decoded. Bodies are numbered from 1.
    Body(u64),
}

impl Transcript {
    /// Passes the bytes to `write` until it breaks, and returns what is wrong with them.
    pub fn extract(
        &self,
        capture: &dyn Capture,
        wanted: Extract,
        write: &mut dyn FnMut(&[u8]) -> ControlFlow<()>,
    ) -> Result<Vec<String>, Error> {
        let mut side = match wanted {
            Extract::Side(side) => Some(side),
            Extract::Body(_) => None,
        };
        let (mut problems, mut bodies, mut has_ended) = (Vec::new(), 0, false);
        let _ = self.pieces(capture, side.is_none(), &mut |Piece { origin, content }| {
            match content {
                Content::Note(Note::Body { number, .. }) => {
                    bodies = number;
                    side = side.or((wanted == Extract::Body(number)).then_some(origin.side));
                }
                _ if side != Some(origin.side) => {}
                Content::BodyEnd => has_ended = true,
                Content::Data(bytes) if !has_ended => return write(bytes),
                // A packet that contradicts the body may come after its end, so only these notes are ignored there.
                Content::Note(Note::Gap(_) | Note::Truncated(_) | Note::BadBody(_)) if has_ended => {}
                Content::Note(note) if note.is_problem() && problems.len() < MAX_LISTED_PROBLEMS => {
                    problems.push(note.describe(origin));
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        side.map(|_| problems).ok_or(Error::NoBody(bodies))
    }
}
