//! A number with its noun.

/// Returns "1 record" or "2 records", for a noun whose plural ends in "s".
pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
