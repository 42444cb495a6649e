//! The time stamps that analyzers write.

use jiff::Timestamp;

/// ISO 8601 with `Z` or an offset, with or without a colon.
pub fn from_iso(text: &str) -> Option<Timestamp> {
    // jiff reads more: other separators, minutes without seconds, names of time zones.
    let bytes = text.as_bytes();
    let is_plain = bytes.get(10) == Some(&b'T') && bytes.get(16) == Some(&b':') && !text.ends_with(']');
    text.parse()
        .ok()
        .filter(|time| is_plain && *time > Timestamp::UNIX_EPOCH)
}

/// Since the epoch: seconds when the number has a fraction, otherwise milliseconds.
pub fn from_number(text: &str) -> Option<Timestamp> {
    let micros = match text.parse::<i64>() {
        Ok(millis) => millis.checked_mul(1000)?,
        // NaN becomes 0, and infinity a number beyond the range of time stamps.
        Err(_) => (text.parse::<f64>().ok()? * 1e6).round() as i64,
    };
    Timestamp::from_microsecond(micros).ok().filter(|_| micros > 0)
}

/// Whether a time stamp is the epoch, in any of Zeek's formats.
pub fn is_zero(text: &str) -> bool {
    text.parse::<f64>().is_ok_and(|number| number == 0.0)
        || text
            .parse::<Timestamp>()
            .is_ok_and(|time| time == Timestamp::UNIX_EPOCH)
}
