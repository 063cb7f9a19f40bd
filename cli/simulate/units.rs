//! Sizes, bandwidths and times, as people type and read them.

use std::time::Duration;

use crate::options::values;

/// Reads a bandwidth such as `10Mbit` or `2MB/s`, and returns its bytes a second.
pub(super) fn bandwidth(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let text = text.trim_suffix("/s");
    // a capital B stands for bytes, as in MBps
    let text = text.strip_suffix("Bps").map_or_else(|| text.to_owned(), |number| format!("{number}B"));
    let in_bits = ["bits", "bit", "Bit", "bps", "b"].into_iter().find_map(|unit| text.strip_suffix(unit));
    let bytes = match in_bits {
        Some(bits) => values::size(bits).map(|bits| bits / 8),
        None if text.parse::<f64>().is_ok() => {
            return Err(format!("the bandwidth needs a unit, such as {text}Mbit or {text}MB"));
        }
        None if text.ends_with(['k', 'K', 'm', 'M', 'g', 'G']) => {
            return Err(format!("the bandwidth needs bits or bytes, as in {text}bit or {text}B"));
        }
        None => values::size(&text),
    };
    bytes.map(|bytes| bytes as u64).map_err(|_| "expected a bandwidth such as 10Mbit or 2MB/s".to_owned())
}

/// How long an origin lives, or `None` if it never dies.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lifetime(pub(super) Option<Duration>);

/// Reads `never`, or whole milliseconds. A number alone is in milliseconds, as in a latency.
pub(super) fn lifetime(text: &str) -> Result<Lifetime, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(Lifetime(None));
    }
    let time = values::duration(text, Some(Duration::from_millis(1)))?;
    if !time.subsec_nanos().is_multiple_of(1_000_000) {
        return Err("the simulator counts whole milliseconds".to_owned());
    }
    Ok(Lifetime(Some(time)))
}

/// Returns a number with at most three decimals, and without zeros at its end.
pub(super) fn plain(value: f64) -> String {
    ((value * 1_000.0).round() / 1_000.0).to_string()
}

/// Returns three digits of a quantity, with the decimal prefix of its unit.
fn with_prefix(value: f64, unit: &str) -> String {
    let prefixes = [(1e9, "G"), (1e6, "M"), (1e3, "k")];
    let (factor, prefix) = prefixes.into_iter().find(|(factor, _)| value >= *factor).unwrap_or((1.0, ""));
    let value = value / factor;
    let steps = match value {
        ..10.0 => 100.0,
        ..100.0 => 10.0,
        _ => 1.0,
    };
    format!("{} {prefix}{unit}", (value * steps).round() / steps)
}

pub(super) fn bytes(count: f64) -> String {
    with_prefix(count, "B")
}

pub(super) fn bits_per_second(bytes_per_second: f64) -> String {
    bit_rate(8.0 * bytes_per_second)
}

pub(super) fn bit_rate(bits_per_second: f64) -> String {
    with_prefix(bits_per_second, "bit/s")
}

pub(super) fn percent(share: f64) -> String {
    format!("{}%", plain(100.0 * share))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bandwidth_is_in_bits_or_bytes_as_its_unit_says() {
        for text in ["8Mbit", "8 Mbit/s", "8mbps", "8Mb/s", "8000kbit", "0.008Gbit", "1MB", "1MB/s", "1MBps"] {
            assert_eq!(bandwidth(text), Ok(1_000_000), "{text}");
        }
        assert!(bandwidth("10").unwrap_err().contains("10Mbit") && bandwidth("fast").is_err());
        assert!(bandwidth("10M").unwrap_err().contains("10Mbit or 10MB"));
        assert_eq!([bits_per_second(1_250_000.0), bytes(405_504.0), bytes(20.0)], ["10 Mbit/s", "406 kB", "20 B"]);
    }
}
