//! Times and durations for people.

use jiff::{SignedDuration, Timestamp};

/// A time in UTC, to the second.
pub fn absolute(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// An absolute and a relative time.
pub fn moment(at: Timestamp, now: Timestamp) -> String {
    format!("{} ({})", absolute(at), distance(at, now))
}

/// A relative time, such as `5m ago`.
pub fn distance(at: Timestamp, now: Timestamp) -> String {
    let distance = at.duration_since(now);
    if distance.is_positive() {
        // Rounded up, so that the time is not over early.
        format!("in {}", span(distance.saturating_add(SignedDuration::from_millis(999))))
    } else {
        format!("{} ago", span(distance.abs()))
    }
}

/// A duration, as kubectl formats an age.
pub fn span(duration: SignedDuration) -> String {
    let seconds = duration.as_secs().max(0);
    let (minutes, hours) = (seconds / 60, seconds / 3600);
    let days = hours / 24;
    match seconds {
        _ if days >= 8 => format!("{days}d"),
        _ if days >= 2 && hours % 24 > 0 => format!("{days}d{}h", hours % 24),
        _ if days >= 2 => format!("{days}d"),
        _ if hours >= 8 => format!("{hours}h"),
        _ if hours >= 3 && minutes % 60 > 0 => format!("{hours}h{}m", minutes % 60),
        _ if hours >= 3 => format!("{hours}h"),
        _ if minutes >= 10 => format!("{minutes}m"),
        _ if minutes >= 2 && seconds % 60 > 0 => format!("{minutes}m{}s", seconds % 60),
        _ if minutes >= 2 => format!("{minutes}m"),
        _ => format!("{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_have_the_format_of_kubectl() {
        for (seconds, text) in [
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (130, "2m10s"),
            (3600, "60m"),
            (3 * 3600 + 60, "3h1m"),
            (30 * 3600, "30h"),
            (3 * 86400 + 3600, "3d1h"),
            (100 * 86400, "100d"),
        ] {
            assert_eq!(span(SignedDuration::from_secs(seconds)), text);
        }
    }
}
