//! [`Date`]: a JavaScript date.

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The most milliseconds by which a JavaScript date can differ from the epoch: 100 million days.
const LAST: i64 = 100_000_000 * DAY;

/// The milliseconds of a day. JavaScript knows no leap seconds.
const DAY: i64 = 86_400_000;

/// A JavaScript date: milliseconds since 1970 in UTC, or invalid.
///
/// Its text is that of `toISOString`: years outside of 0 to 9999 have a sign and six digits.
///
/// ```
/// # use chinwag_protocol::prelude as chinwag;
/// use chinwag::protocol::value::Date;
///
/// assert_eq!(Date::new(0).to_string(), "1970-01-01T00:00:00.000Z");
/// assert_eq!(Date::new(253_402_300_800_000).to_string(), "+010000-01-01T00:00:00.000Z");
/// assert_eq!("2024-02-27T00:00:00.123Z".parse::<Date>()?.milliseconds(), Some(1_708_992_000_123));
/// # Ok::<(), chinwag_protocol::value::NotDate>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(Option<i64>);

/// The text is not a date in the form of JavaScript's `toISOString`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a date of the form 2024-02-27T00:00:00.123Z")]
pub struct NotDate(String);

impl Date {
    /// JavaScript's `Invalid Date`.
    pub const INVALID: Self = Self(None);

    /// Creates the date that is this number of milliseconds after the beginning of 1970 in UTC. It is invalid if the
    /// number is outside of ±8.64e15.
    pub const fn new(milliseconds: i64) -> Self {
        if milliseconds >= -LAST && milliseconds <= LAST { Self(Some(milliseconds)) } else { Self::INVALID }
    }

    /// Returns the milliseconds since the beginning of 1970 in UTC, or `None` for an invalid date.
    pub const fn milliseconds(self) -> Option<i64> {
        self.0
    }

    /// Returns the date as a system time, or `None` if it is invalid or the system cannot represent it.
    pub fn to_system_time(self) -> Option<SystemTime> {
        let milliseconds = self.0?;
        let distance = Duration::from_millis(milliseconds.unsigned_abs());
        if milliseconds < 0 { UNIX_EPOCH.checked_sub(distance) } else { UNIX_EPOCH.checked_add(distance) }
    }

    /// Parses an ISO text of exactly the form that JavaScript prints.
    fn parse(text: &str) -> Option<Self> {
        let years = match text.as_bytes().first()? {
            b'+' | b'-' => 7,
            _ => 4,
        };
        if text.len() != years + 20 || !text.is_ascii() || text.starts_with("-000000") {
            return None;
        }
        let (year, rest) = text.split_at(years);
        let shape = rest.bytes().zip(b"-00-00T00:00:00.000Z").all(|(byte, &form)| match form {
            b'0' => byte.is_ascii_digit(),
            mark => byte == mark,
        });
        let year_digits = year.trim_prefix(['+', '-']);
        if !shape || !year_digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let number = |from: usize, to: usize| rest.get(from..to)?.parse::<i64>().ok();
        let civil = CivilDate { year: year.parse().ok()?, month: number(1, 3)?, day: number(4, 6)? };
        let hour = number(7, 9)?;
        let minute = number(10, 12)?;
        let second = number(13, 15)?;
        let millisecond = number(16, 19)?;
        let day = day_of(civil);
        // a day that does not exist, such as the 30th of February, is the number of another one
        if civil_of(day) != civil || hour > 23 || minute > 59 || second > 59 {
            return None;
        }
        let date = Self::new(day * DAY + ((hour * 60 + minute) * 60 + second) * 1000 + millisecond);
        Some(date).filter(|date| date.0.is_some())
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(milliseconds) = self.0 else {
            return f.write_str("Invalid Date");
        };
        let CivilDate { year, month, day } = civil_of(milliseconds.div_euclid(DAY));
        match year {
            0..=9999 => write!(f, "{year:04}")?,
            _ => write!(f, "{year:+07}")?,
        }
        let clock = milliseconds.rem_euclid(DAY);
        let hour = clock / 3_600_000;
        let minute = clock / 60_000 % 60;
        let second = clock / 1000 % 60;
        write!(f, "-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{:03}Z", clock % 1000)
    }
}

/// The days of 400 years, after which the calendar repeats.
const ERA: i64 = 146_097;

/// The days from the 1st of March of the year 0 to the beginning of 1970.
const EPOCH: i64 = 719_468;

/// A date of the Gregorian calendar. Months and days count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CivilDate {
    year: i64,
    month: i64,
    day: i64,
}

/// Returns the year, the month and the day of the month of a day, which is counted from the beginning of 1970.
///
/// This is `civil_from_days` in Howard Hinnant's [chrono-Compatible Low-Level Date
/// Algorithms](https://howardhinnant.github.io/date_algorithms.html), and [`day_of`] is `days_from_civil`. A year begins with March
/// there, so that a leap day is the last day of a year.
fn civil_of(day: i64) -> CivilDate {
    let era = (day + EPOCH).div_euclid(ERA);
    let day = (day + EPOCH).rem_euclid(ERA);
    let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    CivilDate { year: 400 * era + year + i64::from(month <= 2), month, day }
}

/// Returns the number of a day, counted from the beginning of 1970. It is the inverse of [`civil_of`].
fn day_of(CivilDate { year, month, day }: CivilDate) -> i64 {
    let year = year - i64::from(month <= 2);
    let era = year.div_euclid(400);
    let year = year.rem_euclid(400);
    let month = if month > 2 { month - 3 } else { month + 9 };
    let day = (153 * month + 2) / 5 + day - 1;
    ERA * era + 365 * year + year / 4 - year / 100 + day - EPOCH
}

impl FromStr for Date {
    type Err = NotDate;

    fn from_str(text: &str) -> Result<Self, NotDate> {
        Self::parse(text).ok_or_else(|| NotDate(text.chars().take(40).collect()))
    }
}

/// Rounds down to the millisecond.
impl From<SystemTime> for Date {
    fn from(moment: SystemTime) -> Self {
        let milliseconds = match moment.duration_since(UNIX_EPOCH) {
            Ok(after) => i64::try_from(after.as_millis()).ok(),
            Err(before) => {
                let distance = before.duration().as_nanos().div_ceil(1_000_000);
                i64::try_from(distance).ok().map(|distance| -distance)
            }
        };
        milliseconds.map_or(Self::INVALID, Self::new)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the day after a day, by the rules of the calendar.
    fn next(CivilDate { year, month, day }: CivilDate) -> CivilDate {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let days = match month {
            2 => 28 + i64::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        };
        match (month, day) {
            (12, 31) => CivilDate { year: year + 1, month: 1, day: 1 },
            (_, last) if last == days => CivilDate { year, month: month + 1, day: 1 },
            _ => CivilDate { year, month, day: day + 1 },
        }
    }

    #[test]
    fn the_days_of_400_years_follow_each_other_by_the_rules_of_the_calendar() {
        assert_eq!(civil_of(0), CivilDate { year: 1970, month: 1, day: 1 });
        for day in 0..ERA {
            assert_eq!(civil_of(day + 1), next(civil_of(day)));
            assert_eq!(day_of(civil_of(day)), day);
        }
    }

    #[test]
    fn texts_of_days_that_do_not_exist_are_rejected() {
        for text in [
            "2023-02-29T00:00:00.000Z",
            "1900-02-29T00:00:00.000Z",
            "2024-04-31T00:00:00.000Z",
            "2024-00-10T00:00:00.000Z",
            "2024-13-10T00:00:00.000Z",
            "2024-01-00T00:00:00.000Z",
            "2024-01-01T24:00:00.000Z",
            "2024-01-01T00:60:00.000Z",
            "2024-01-01T00:00:60.000Z",
            "-000000-01-01T00:00:00.000Z",
            "+275760-09-13T00:00:00.001Z",
            "++12345-01-01T00:00:00.000Z",
        ] {
            assert_eq!(text.parse::<Date>(), Err(NotDate(text.to_owned())));
        }
        assert_eq!("2000-02-29T00:00:00.000Z".parse(), Ok(Date::new(951_782_400_000)));
        assert_eq!("+275760-09-13T00:00:00.000Z".parse(), Ok(Date::new(LAST)));
        assert_eq!("-271821-04-20T00:00:00.000Z".parse(), Ok(Date::new(-LAST)));
    }

    proptest! {
        #![proptest_config(crate::properties::seeded(256))]

        #[test]
        fn every_date_of_javascript_is_read_as_it_is_written(milliseconds in -LAST..=LAST) {
            let date = Date::new(milliseconds);
            prop_assert_eq!(date.to_string().parse(), Ok(date));
            let day = milliseconds.div_euclid(DAY);
            prop_assert_eq!(civil_of(day + 1), next(civil_of(day)));
        }
    }
}
