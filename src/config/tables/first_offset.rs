//! The values of `share.auto.offset.reset`.

use std::time::Duration;

/// Where a share group begins to read a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FirstOffset {
    /// At the end.
    Latest,
    /// At the log start offset.
    Earliest,
    /// At the first record that is not older than this.
    Age(Duration),
}

impl FirstOffset {
    /// Parses a value; `None` if it is invalid.
    pub(crate) fn parse(text: &str) -> Option<FirstOffset> {
        match text {
            "latest" => Some(FirstOffset::Latest),
            "earliest" => Some(FirstOffset::Earliest),
            _ => iso_duration(text.strip_prefix("by_duration:")?).map(FirstOffset::Age),
        }
    }
}

/// Parses `PnDTnHnMn.nS`, in which every part is optional, like Java's `Duration.parse`.
fn iso_duration(text: &str) -> Option<Duration> {
    let text = text.to_ascii_uppercase();
    let text = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (days, time) = text.split_once('T').unwrap_or((text, ""));
    let mut seconds = 0.0;
    for (mut rest, units) in [(days, &[('D', 86_400.0)][..]), (time, &[('H', 3600.0), ('M', 60.0), ('S', 1.0)])] {
        for (unit, factor) in units {
            let Some((number, after)) = rest.split_once(*unit) else { continue };
            if !number.chars().all(|digit| digit.is_ascii_digit() || (*unit == 'S' && matches!(digit, '.' | ','))) {
                return None;
            }
            seconds += number.replace(',', ".").parse::<f64>().ok()? * factor;
            rest = after;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_have_the_form_of_iso_8601() {
        let age = |text: &str| FirstOffset::parse(&format!("by_duration:{text}"));
        for (text, milliseconds) in [("PT2H", 7_200_000), ("P1DT1M", 86_460_000), ("pt0.5s", 500), ("P2D", 172_800_000)]
        {
            assert_eq!(age(text), Some(FirstOffset::Age(Duration::from_millis(milliseconds))), "{text}");
        }
        for text in ["", "P", "PT", "P1DT", "2h", "P1H", "PT-1S", "PT1.5H", "PT1S1M", "PTS", "PT1e3S"] {
            assert_eq!(age(text), None, "{text}");
        }
    }
}
