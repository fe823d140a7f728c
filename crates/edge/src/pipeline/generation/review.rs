//! The state that a generation shares with its response filter.
//!
//! A guardrail can still reject a response that the provider has completed. So the generation waits here with its record until the filter has decided.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tidegate_ledger::Money;

use crate::records::finished::End;

/// The generation's side.
pub(crate) struct Review {
    pub(super) can_reject: bool,
    pub(super) completed: OnceLock<Completed>,
    pub(super) rejection: OnceLock<End>,
    /// The owners of the generation, which writes its record when it is dropped. `None` once the review is over.
    waiting: Mutex<Option<Vec<Box<dyn Send>>>>,
}

/// A response that is worth caching.
pub(crate) struct Completed {
    pub(crate) cost: Money,
    /// The slug of the model that served.
    pub(crate) model: Arc<str>,
}

/// The filter's side. Dropping it accepts the response.
pub(crate) struct Reviewer(Arc<Review>);

impl Review {
    /// Keeps a generation, or what owns it, until the review is over.
    pub(crate) fn hold(&self, owner: Box<dyn Send>) {
        let mut owner = Some(owner);
        self.waiting.lock().iter_mut().for_each(|waiting| waiting.extend(owner.take()));
    }
}

impl Reviewer {
    pub(crate) fn begin(can_reject: bool) -> (Self, Arc<Review>) {
        let review =
            Arc::new(Review { can_reject, completed: OnceLock::new(), rejection: OnceLock::new(), waiting: Some(Vec::new()).into() });
        (Self(Arc::clone(&review)), review)
    }

    /// Writes the record, if the generation has ended.
    pub(crate) fn accept(&self) -> Option<&Completed> {
        let waiting = self.0.waiting.lock().take();
        drop(waiting);
        self.0.completed.get()
    }

    /// The record gets this end, now or when the generation is dropped.
    pub(crate) fn reject(&self, end: End) {
        self.0.rejection.get_or_init(|| end);
        self.accept();
    }
}

impl Drop for Reviewer {
    fn drop(&mut self) {
        self.accept();
    }
}
