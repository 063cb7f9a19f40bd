//! Finds the digits of numbers that do not fit into 64 bits. serde_json passes on only the nearest double.

/// Returns whether a double may stand for an integer beyond 64 bits.
pub(super) fn is_wide(number: f64) -> bool {
    number.abs() >= i64::MAX as f64
}

/// Returns the next number of a JSON text that serde_json reads as a [wide](is_wide) double, and the text after it. The text begins outside
/// of a string.
pub(super) fn next(text: &str) -> Option<(&str, &str)> {
    let bytes = text.as_bytes();
    let mut at = 0;
    loop {
        match bytes.get(at)? {
            b'"' => {
                at += 1;
                while *bytes.get(at)? != b'"' {
                    at += 1 + usize::from(bytes.get(at) == Some(&b'\\'));
                }
                at += 1;
            }
            b'-' | b'0'..=b'9' => {
                let rest = text.get(at..)?;
                let (number, rest) =
                    rest.split_at(rest.bytes().take_while(|byte| b"+-.0123456789Ee".contains(byte)).count());
                if number.parse::<i64>().is_err() && number.parse::<u64>().is_err() && number.parse().is_ok_and(is_wide)
                {
                    return Some((number, rest));
                }
                at += number.len();
            }
            _ => at += 1,
        }
    }
}
