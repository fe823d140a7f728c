//! Checks the limits of `docs/reference/request-limits.md`, and that work is linear for inputs whose parts refer to each other. The growth test of `testkit`
//! generates the shapes that need only one field.
//!
//! Each input shape is generated with `n` and with `10 n` elements and goes through every client API and provider dialect. Work is counted, never
//! timed: bytes allocated, and instructions under valgrind. Only the instruction count finds a quadratic loop that does not allocate. To cover a
//! new relation, add a shape to `requests.rs` or `responses.rs`. `--no-capture` prints the highest growth factors.

#![expect(clippy::disallowed_methods, reason = "cases reach the process under valgrind through files and the environment")]
#![expect(clippy::unwrap_used, reason = "a case that cannot run has failed")]

mod case;
mod limits;
mod measure;
mod requests;
mod responses;

/// A Gemini request with more than 64 parallel calls is translated when it is read, so both sizes are above that.
#[test]
fn requests_allocate_linearly() {
    measure::allocations(|n| [requests::conversations(n), requests::schemas(n), requests::api_specific(n)].concat(), 65);
}

#[test]
fn responses_allocate_linearly() {
    measure::allocations(|n| [responses::whole(n), responses::streamed(n)].concat(), N);
}

#[test]
fn conversations_take_linear_work() {
    measure::instructions(requests::conversations, N);
}

#[test]
fn schemas_take_linear_work() {
    measure::instructions(requests::schemas, N);
}

#[test]
fn api_specific_fields_take_linear_work() {
    measure::instructions(requests::api_specific, N);
}

#[test]
fn whole_responses_take_linear_work() {
    measure::instructions(responses::whole, N);
}

#[test]
fn streams_take_linear_work() {
    measure::instructions(responses::streamed, N);
}

/// Validation has a fixed budget of steps, which `n × n` exceeds at both sizes.
#[test]
fn tool_call_validation_takes_bounded_work() {
    measure::instructions(responses::validated, 350);
}

/// Above the sizes up to which lists are searched instead of indexed, and small enough for valgrind in a debug build.
const N: usize = 16;
