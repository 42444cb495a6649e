//! Takes the bytes of one side or of one HTTP body out of a connection.

use std::ops::ControlFlow;

use crate::packet::TCP;
use crate::{Capture, Content, Error, Note, Piece, Side, Transcript};

const MAX_LISTED_PROBLEMS: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extract {
    /// The bytes as sent.
    Side(Side),
    /// Decoded. Bodies are numbered from 1.
    Body(u64),
}

impl Transcript {
    /// Passes the bytes to `write` until `write` breaks, and returns what is wrong with the bytes.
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
        let mut is_closed = false;
        let state = self.pieces(capture, side.is_none(), &mut |Piece { origin, content }| {
            match content {
                Content::Note(Note::Body { number, .. }) => {
                    bodies = number;
                    side = side.or((wanted == Extract::Body(number)).then_some(origin.side));
                }
                _ if side != Some(origin.side) => {}
                Content::BodyEnd => has_ended = true,
                Content::Note(Note::Closed) => is_closed = true,
                Content::Data(bytes) if !has_ended => {
                    is_closed = false;
                    return write(bytes);
                }
                // A packet that contradicts the body may come after its end, so only these notes are ignored there.
                Content::Note(Note::Gap(_) | Note::Truncated(_) | Note::BadBody(_)) if has_ended => {}
                Content::Note(note) if note.is_problem() && problems.len() < MAX_LISTED_PROBLEMS => {
                    problems.push(note.describe(origin));
                }
                _ => {}
            }
            ControlFlow::Continue(())
        })?;
        if let (Extract::Side(side), TCP) = (wanted, self.flow.protocol) {
            let bounds = self.bounds;
            if self.by_side(bounds.initial_numbers)[side as usize].is_none() && !bounds.is_attempt {
                problems.insert(
                    0,
                    format!("the file lacks the SYN of the {side}, so the first bytes may be missing"),
                );
            }
            if state.is_continue() && !is_closed && !bounds.is_reset {
                problems.push(format!(
                    "the file ends before the {side} closed the connection, so the last bytes may be missing"
                ));
            }
        }
        side.map(|_| problems).ok_or(Error::NoBody(bodies))
    }
}
