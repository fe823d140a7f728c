//! Seeded simulations of the statistics. With `--nocapture` they print what they measure. The ignored ones are the sizes of the manual:
//! `cargo test --release -p tidegate-quality -- --include-ignored --nocapture`.

#![expect(clippy::print_stdout, reason = "the results are printed")]

mod detection;
mod experiments;
