//! Parses the results of the Lua scripts, which are arrays of integers.

use redis::Value;

use crate::clock::Micros;
use crate::set::LimitSet;
use crate::settlement::Settled;
use crate::share::CellSpend;
use crate::share::{Part, StoredPart};
use crate::store::StoreError;
use crate::store_request::{Ask, Counted, Given, StoreDecision};

/// A parsed response: what happened, the server's time, and the numbers that follow.
#[derive(Debug)]
pub(super) struct Reply {
    what: i64,
    pub(super) now: Micros,
    pub(super) numbers: Vec<i64>,
}

impl Reply {
    pub(super) fn parse(operation: &'static str, value: Value) -> Result<Self, StoreError> {
        let numbers: Vec<i64> = redis::from_redis_value(value).map_err(|error| strange(operation, &error.to_string()))?;
        match numbers.split_first_chunk::<2>() {
            Some((&[what, now], rest)) => Ok(Self { what, now: u64::try_from(now).unwrap_or(0), numbers: rest.to_vec() }),
            None => Err(strange(operation, "fewer than two numbers")),
        }
    }

    pub(super) fn is_other_period(&self) -> bool {
        self.what == 3
    }

    /// The verdict; `None` when a new calendar period has begun.
    pub(super) fn verdict(&self, operation: &'static str, ask: &Ask<'_>) -> Result<Option<StoreDecision>, StoreError> {
        match self.what {
            0 => match *self.numbers.as_slice() {
                [row, wait, left, running, standing, outside] if usize::try_from(row).is_ok_and(|row| row < ask.rows.len()) => {
                    Ok(Some(StoreDecision::Rejected {
                        row: usize::try_from(row).unwrap_or(0),
                        wait: u64::try_from(wait).unwrap_or(0),
                        left,
                        running: u64::try_from(running).unwrap_or(0),
                        standing: u64::try_from(standing).unwrap_or(0),
                        outside: u64::try_from(outside).unwrap_or(0),
                    }))
                }
                _ => Err(strange(operation, "a refusal of an unknown limit")),
            },
            1 | 2 => {
                let (rows, rest) = self.numbers.as_chunks::<3>();
                if !rest.is_empty() || rows.len() != ask.rows.len() {
                    return Err(strange(operation, "not three numbers per limit"));
                }
                let given = rows.iter().map(|&[held, left, full_in]| Given {
                    held: u64::try_from(held).unwrap_or(0),
                    left,
                    full_in: u64::try_from(full_in).unwrap_or(0),
                });
                Ok(Some(StoreDecision::Granted(given.collect())))
            }
            3 => Ok(None),
            4 => Err(StoreError::SpendUnknown { organisation: ask.limits.subject.organisation.clone() }),
            other => Err(strange(operation, &format!("unknown response {other}"))),
        }
    }

    pub(super) fn settled(&self) -> Result<Settled, StoreError> {
        match self.what {
            1 => Ok(Settled::Applied),
            2 => Ok(Settled::Repeated),
            3 => Ok(Settled::Restored),
            4 => Ok(Settled::Expired),
            other => Err(strange("settle", &format!("unknown response {other}"))),
        }
    }

    pub(super) fn part(&self, limits: &LimitSet) -> Result<StoredPart, StoreError> {
        if self.what == 4 {
            return Err(StoreError::SpendUnknown { organisation: limits.subject.organisation.clone() });
        }
        let numbers = <[i64; 5]>::try_from(self.numbers.as_slice()).map_err(|_| strange("part", "not five numbers"))?;
        let [sequence, total, basis, counted, running] = numbers.map(i64::unsigned_abs);
        Ok(StoredPart { part: Part { sequence, total, basis: u32::try_from(basis).unwrap_or(0) }, spend: CellSpend { counted, running } })
    }

    pub(super) fn counters(&self, operation: &'static str, count: usize) -> Result<impl Iterator<Item = Counted> + '_, StoreError> {
        let (rows, rest) = self.numbers.as_chunks::<4>();
        if !rest.is_empty() || rows.len() != count {
            return Err(strange(operation, "not four numbers per limit"));
        }
        let unsigned = |number: i64| u64::try_from(number).unwrap_or(0);
        Ok(rows.iter().map(move |&[left, full_in, running, rejected]| Counted {
            left,
            full_in: unsigned(full_in),
            running: unsigned(running),
            rejected: unsigned(rejected),
        }))
    }
}

fn strange(operation: &'static str, detail: &str) -> StoreError {
    StoreError::Protocol { operation, detail: detail.to_owned() }
}
