//! The messages that one receiver has refused.
//!
//! A status such as 400 blames the message, but Mattermost also answers it for an unknown hook. A message is therefore
//! given up only if the receiver refuses it, accepts another, and then refuses it again. The last attempt tells a bad
//! message from a receiver that was repaired.

use crate::Message;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refusals {
    /// The ID of the message that was refused last is at the end.
    ids: Vec<String>,
    /// Whether the receiver has accepted a request since it refused these.
    receiver_works: bool,
}

impl Refusals {
    /// The message to send next, and whether it was refused. New messages go first, and the refused ones take turns.
    pub fn choose<'a>(&self, waiting: &[&'a Message]) -> Option<(&'a Message, bool)> {
        // The end of an outage must not overtake its start.
        let outage = |message: &'a Message| Some((&message.tap, message.blind_since?));
        let is_first = |(index, message): &(usize, &&'a Message)| {
            outage(message).is_none()
                || waiting[..*index]
                    .iter()
                    .all(|earlier| outage(earlier) != outage(message))
        };
        let turn = |message: &Message| self.ids.iter().position(|id| *id == message.id);
        let (_, message) = waiting
            .iter()
            .enumerate()
            .filter(is_first)
            .min_by_key(|(_, message)| turn(message))?;
        Some((message, turn(message).is_some()))
    }

    pub fn retain(&mut self, is_waiting: impl Fn(&String) -> bool) {
        self.ids.retain(is_waiting);
    }

    pub fn note_acceptance(&mut self) {
        self.receiver_works = true;
    }

    /// Takes the ID of the message if the failure is a refusal, and returns that ID if the message is given up.
    pub fn note_failure<'a>(&mut self, refused: Option<&'a str>) -> Option<&'a str> {
        if self.receiver_works && self.ids.iter().any(|id| refused == Some(id)) {
            return refused;
        }
        self.receiver_works = false;
        self.ids.retain(|id| refused != Some(id));
        self.ids.extend(refused.map(String::from));
        None
    }
}
