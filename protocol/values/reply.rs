//! [`ComparisonReply`]: what a member sends back for `comm.compare`.

use serde::{Serialize, Serializer};

use super::Answer;
use crate::{call::CallError, envelope::read_extended_answer};

/// The answer to a question of a comparison, and how far the member has come. The fields travel in this order, and then the eras of
/// the entries. Earlier releases send only the first two, three or four, and ignore the others.
#[derive(Debug)]
pub struct ComparisonReply {
    /// The answer of the member's replica.
    pub answer: Answer,
    /// Whether that replica has caught up.
    pub has_caught_up: bool,
    /// Whether the member stays in the group.
    pub stays: bool,
    /// Whether the member's node is ready.
    pub is_ready: bool,
}

impl Serialize for ComparisonReply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (&self.answer, self.has_caught_up, self.stays, self.is_ready, &self.answer.eras).serialize(serializer)
    }
}

impl ComparisonReply {
    /// Reads a reply of any release.
    ///
    /// # Errors
    /// If it is malformed.
    pub fn read(text: &str) -> Result<ComparisonReply, CallError> {
        if let Ok(((answer, has_caught_up, stays, is_ready), eras)) = read_extended_answer(text) {
            let answer = Answer::with_eras(answer, eras.unwrap_or_default());
            return Ok(ComparisonReply { answer, has_caught_up, stays, is_ready });
        }
        let ((answer, has_caught_up), stays) = read_extended_answer(text)?;
        // a node that does not say whether it stays refuses the question once it stops
        Ok(ComparisonReply { answer, has_caught_up, stays: stays.unwrap_or(true), is_ready: false })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        envelope::write_answer,
        values::{Comparison, Replica},
    };

    fn answer() -> Answer {
        let (_, question) = Comparison::begin(&Replica::new(0, None));
        Replica::new(1, None).answer(question)
    }

    #[test]
    fn replies_pass_between_releases() {
        let read = |text: &str| {
            let reply = ComparisonReply::read(text).unwrap();
            [reply.has_caught_up, reply.stays, reply.is_ready]
        };
        assert_eq!(read(&write_answer(&(answer(), false))), [false, true, false]);
        assert_eq!(read(&write_answer(&(answer(), true, false))), [true, false, false]);

        let current =
            write_answer(&ComparisonReply { answer: answer(), has_caught_up: true, stays: false, is_ready: true });
        assert_eq!(read(&current), [true, false, true]);
        let ((_, has_caught_up), stays) = read_extended_answer::<(Answer, bool), bool>(&current).unwrap();
        assert_eq!((has_caught_up, stays), (true, Some(false)));
    }
}
