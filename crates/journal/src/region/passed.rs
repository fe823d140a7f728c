//! A journal's export position in the region's ledger. It is updated atomically with the records or totals.

use std::fmt;
use std::str::FromStr;

use crate::segment::Position;

/// The place of one journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Passed {
    /// Nothing of it: it is new, or the region's ledger is.
    Nothing,
    /// So many rows of the totals as of `until`. Only these totals have what is older than the journal.
    Totals { until: Position, rows: usize },
    /// Its records up to `read`, and its totals up to there or to `summed`, whichever is further.
    Records { read: Position, summed: Position },
}

impl fmt::Display for Passed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |position: &Position| format!("{}-{}", position.segment, position.offset);
        match self {
            Self::Nothing => Ok(()),
            Self::Totals { until, rows } => write!(out, "sums {} {rows}", shown(until)),
            Self::Records { read, summed } if summed > read => write!(out, "{} of {}", shown(read), shown(summed)),
            Self::Records { read, .. } => out.write_str(&shown(read)),
        }
    }
}

/// What is not understood is of a newer version.
impl FromStr for Passed {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let position = |text: &str| -> Result<Position, ()> {
            let (segment, offset) = text.split_once('-').ok_or(())?;
            Ok(Position { segment: segment.parse().map_err(drop)?, offset: offset.parse().map_err(drop)? })
        };
        if text.is_empty() {
            return Ok(Self::Nothing);
        }
        if let Some(rest) = text.strip_prefix("sums ") {
            let (until, rows) = rest.split_once(' ').ok_or(())?;
            return Ok(Self::Totals { until: position(until)?, rows: rows.parse().map_err(drop)? });
        }
        let (read, summed) = text.split_once(" of ").unwrap_or((text, "0-0"));
        Ok(Self::Records { read: position(read)?, summed: position(summed)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_read_as_it_was_written() {
        let at = |segment, offset| Position { segment, offset };
        for (place, text) in [
            (Passed::Nothing, ""),
            (Passed::Totals { until: at(3, 99), rows: 500 }, "sums 3-99 500"),
            (Passed::Records { read: at(0, 0), summed: at(3, 99) }, "0-0 of 3-99"),
            (Passed::Records { read: at(4, 8), summed: at(0, 0) }, "4-8"),
        ] {
            assert_eq!(place.to_string(), text);
            assert_eq!(text.parse(), Ok(place));
        }
        assert_eq!(Passed::Records { read: at(4, 8), summed: at(3, 99) }.to_string(), "4-8", "what is read is summed");
        for wrong in ["4", "a-b", "sums 4-8", "1-2 of", "1-2 of 3"] {
            assert_eq!(wrong.parse::<Passed>(), Err(()), "{wrong}");
        }
    }
}
