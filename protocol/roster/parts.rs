//! A page of rosters in parts, because the options of one group can be longer than any message once they are written.
//!
//! ```text
//! query, offset   ->   the page as a text, if it is short
//!                 ->   [a hash of the text, its length, the part from that offset on]
//! ```
//!
//! The peer keeps nothing, and writes the page again for each part. If the page has changed meanwhile, the exchange fails.

use sha2::{Digest as _, Sha256};

use crate::{
    call::{CallError, ErrorKind},
    group::MAX_TOTAL_OPTION_BYTES,
    value::Value,
};

/// The most bytes of a part. It fits into a message even if every character is escaped twice.
const MAX_PART_BYTES: usize = 1 << 20;

/// The most bytes of a page: the longest options, with every character escaped, in both layers.
const MAX_PAGE_BYTES: usize = 4 * MAX_TOTAL_OPTION_BYTES;

/// Returns the answer for a peer that has a page up to an offset.
pub fn part_of_page(page: Value, offset: usize) -> Value {
    let Some(text) = page.as_str().filter(|text| text.len() > MAX_PART_BYTES) else { return page };
    let end = text.floor_char_boundary(offset.saturating_add(MAX_PART_BYTES));
    let part = text.get(offset..end).unwrap_or_default();
    let hash = format!("{:x?}", &Sha256::digest(text)[..8]);
    Value::from(vec![Value::from(hash), Value::from(text.len() as u64), Value::from(part)])
}

/// The parts of a page that have come.
#[derive(Debug, Default)]
pub struct PageParts {
    hash: Option<String>,
    text: String,
}

impl PageParts {
    /// Returns the offset of the next part.
    pub const fn offset(&self) -> usize {
        self.text.len()
    }

    /// Takes an answer. Returns the page once it is whole.
    ///
    /// # Errors
    /// [`ErrorKind::Busy`] if the page has changed, and [`ErrorKind::BadAnswer`] if the answer is no part of it.
    pub fn add(&mut self, answer: Value) -> Result<Option<Value>, CallError> {
        if answer.as_str().is_some() {
            return Ok(Some(answer));
        }
        let malformed = || CallError::new(ErrorKind::BadAnswer, "the answer is no part of a page of rosters");
        let (hash, length, part) = answer.deserialize::<(String, usize, String)>().map_err(|_| malformed())?;
        if *self.hash.get_or_insert_with(|| hash.clone()) != hash {
            return Err(CallError::new(ErrorKind::Busy, "a group has changed while it was transferred"));
        }
        if part.is_empty() || length > MAX_PAGE_BYTES || self.text.len() + part.len() > length {
            return Err(malformed());
        }
        self.text += &part;
        Ok((self.text.len() == length).then(|| std::mem::take(&mut self.text).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_any_length_arrives_whole() {
        for (length, answers) in [(10, 1), (MAX_PART_BYTES / 3 + 1, 2), (MAX_PART_BYTES, 4)] {
            let page = Value::from("€".repeat(length));
            let mut parts = PageParts::default();
            let mut taken = Vec::from_iter((0..answers).map(|_| parts.add(part_of_page(page.clone(), parts.offset()))));
            assert!(taken.pop() == Some(Ok(Some(page))) && taken.iter().all(|part| *part == Ok(None)), "{length}");
        }
    }

    #[test]
    fn parts_of_different_pages_are_not_joined() {
        let [first, second] = ["a", "b"].map(|letter| Value::from(letter.repeat(2 * MAX_PART_BYTES)));
        let mut parts = PageParts::default();
        assert_eq!(parts.add(part_of_page(first, 0)), Ok(None));
        assert_eq!(parts.add(part_of_page(second, parts.offset())).unwrap_err().kind, ErrorKind::Busy);
    }
}
