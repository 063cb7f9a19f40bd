//! Finds the numbers in JSON or JSON5 whose digits a value cannot keep.
//!
//! An integer keeps its digits at any length in JSON, and up to 64 bits in JSON5. Any other number becomes a 64-bit float, which holds
//! 15 to 17 of them.

use std::cell::LazyCell;

use serde::de::IgnoredAny;

use super::typed::{after_comments, skip_string};

/// Refuses a valid text of JSON or JSON5 if one of its numbers would be rounded.
pub(crate) fn check(json: &str) -> Result<(), String> {
    let is_strict = LazyCell::new(|| serde_json::from_str::<IgnoredAny>(after_comments(json)).is_ok());
    let is_float = |word: &str| word.contains(['.', 'e', 'E']) || (is_beyond_64_bits(word) && !*is_strict);
    match words(json).find(|word| is_float(word) && is_rounded(word)) {
        Some(number) => {
            Err(format!("the number {number} has more digits than a value keeps; quote it to keep it as text"))
        }
        None => Ok(()),
    }
}

/// Refuses a valid text of JSON5 if it has a number that JSON lacks, and would write as `null`.
pub(crate) fn check_finite(json: &str) -> Result<(), String> {
    match words(json).find(|word| ["NaN", "Infinity"].contains(&word.trim_start_matches(['+', '-']))) {
        Some(number) => Err(format!("JSON has no number {number}; quote it to keep it as text")),
        None => Ok(()),
    }
}

/// Returns the numbers and bare names of a text, without its strings and comments.
fn words(mut rest: &str) -> impl Iterator<Item = &str> {
    let is_of_word = |letter: char| letter.is_alphanumeric() || "+-._$".contains(letter);
    std::iter::from_fn(move || {
        loop {
            rest = after_comments(rest);
            let (word, after) = rest.split_at(rest.find(|letter| !is_of_word(letter)).unwrap_or(rest.len()));
            if !word.is_empty() {
                rest = after;
                return Some(word);
            }
            let mut letters = rest.chars();
            if let quote @ ('"' | '\'') = letters.next()? {
                skip_string(&mut letters, quote);
            }
            rest = letters.as_str();
        }
    })
}

fn is_beyond_64_bits(word: &str) -> bool {
    word.ends_with(|letter: char| letter.is_ascii_digit())
        && word.parse::<u64>().is_err()
        && word.parse::<i64>().is_err()
}

fn is_rounded(word: &str) -> bool {
    let Ok(number) = word.parse::<f64>() else { return false };
    let typed = significant(word);
    // programs print a float with its fewest digits, or with a fixed number of them
    let fixed = format!("{number:.*e}", typed.len().saturating_sub(1).min(MAX_DIGITS));
    typed != significant(&format!("{number:e}")) && typed != significant(&fixed)
}

/// No float has more significant digits.
const MAX_DIGITS: usize = 767;

/// Returns the digits of a number, from its first one that is not zero to its last one.
fn significant(number: &str) -> String {
    let mantissa = number.split(['e', 'E']).next().unwrap_or_default();
    mantissa.replace(|letter: char| !letter.is_ascii_digit(), "").trim_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_refused_only_if_it_would_be_rounded() {
        for kept in [
            "[0.1, 1.10, -0.0, 8612e47, 5e-324, 0.10000000000000001, 5.684341886080802e-14, .5, 1.]",
            "[1234567890123456789012345678901234567890123]",
            "{id: 18446744073709551615, least: -9223372036854775808, a1: 0x10}",
            r#"{"a\" 0.12345678901234567890123": '0.12345678901234567890123', e: true} // 0.12345678901234567890123"#,
        ] {
            assert_eq!(check(kept), Ok(()), "{kept}");
        }
        for wide in ["18446744073709551617", "-9223372036854775809", "1234567890123456789012345678901234567890123"] {
            assert!(check(&format!("{{id: {wide}}}")).is_err(), "{wide}");
        }
        for rounded in ["1234567890.123456789012", "9007199254740993.0", "-1e-400", "0.1000000000000000001"] {
            for text in [rounded.to_owned(), format!("/* 1 */ {{price: ['nut',{rounded}]}}")] {
                assert!(check(&text).is_err_and(|why| why.contains(rounded)), "{text}");
            }
        }
    }
}
