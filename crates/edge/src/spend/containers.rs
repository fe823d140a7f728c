//! Finds the container sessions that a response has begun. Vendors bill a session once, however many requests use it.

use memchr::memmem;
use tidegate_wire::{Call, PaidOptions};

use crate::context::RequestContext;

/// The paid options of a call, with the containers that it names.
pub(crate) fn paid_options(call: &Call) -> Option<Box<PaidOptions>> {
    let mut paid = Box::new(call.paid_options()?.clone());
    if paid.tools.iter().any(|tool| tool.container_gigabytes > 0) {
        let body = &call.as_sent()[..];
        // Only the items of earlier turns have this field.
        let value_at = |at: usize| body[at..].splitn(5, |byte| *byte == b'"').nth(3).filter(|id| id.len() <= LONGEST_ID);
        let ids = memmem::rfind_iter(body, br#""container_id""#).take(MOST_NAMED).filter_map(value_at);
        paid.containers = ids.map(|id| String::from_utf8_lossy(id).into_owned()).collect();
    }
    Some(paid)
}

/// The gigabytes of the sessions that this request has begun, if its response has `used` these containers. Asking again gives the same.
pub(super) fn begun_gigabytes(used: &[String], context: &RequestContext) -> u64 {
    let asked = context.paid.as_deref();
    let each = asked.iter().flat_map(|asked| &asked.tools).map(|tool| tool.container_gigabytes).max().unwrap_or(0).max(1);
    let request = &context.arrived.id;
    let is_new = |id: &&String| {
        // With `previous_response_id`, only this edge's memory has the earlier turn.
        asked.is_none_or(|asked| !asked.containers.contains(id)) && context.state.containers.get_with(id, || request.clone()) == *request
    };
    if used.is_empty() { each } else { each * used.iter().filter(is_new).count() as u64 }
}

const LONGEST_ID: usize = 128;
/// The last ones of a conversation. Earlier sessions have expired.
const MOST_NAMED: usize = 64;
