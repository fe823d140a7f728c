//! Reservations as the journal keeps them. Their form is the quota crate's own; JSON keeps it readable for whoever looks into a journal.

use tidegate_quota::Reservation;

pub(super) fn reservation_bytes(reservation: &Reservation) -> Vec<u8> {
    serde_json::to_vec(reservation).unwrap_or_default()
}

/// `None` when there was none, or it is of a newer version.
pub(super) fn reservation_of(bytes: &[u8]) -> Option<Reservation> {
    if bytes.is_empty() { None } else { tidegate_json::from_slice(bytes).ok() }
}
