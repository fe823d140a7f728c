//! Generates the configuration of a large mesh, to measure the cost of loading it.
//!
//! ```text
//! cargo run -p tidegate --example large_configuration -- 50000 > tidegate.yaml
//! /usr/bin/time -v tidegate check tidegate.yaml
//! ```
//!
//! Ten providers serve each model. The second argument is a price per million prompt tokens: another one makes a file in which every
//! endpoint differs, for a reload. Nothing in it can be called: the providers are ports of this machine at which nobody listens.
//!
//! An edge that serves 50,000 endpoints takes 160 MB, and 276 MB at most while all of them are replaced (`VmHWM` of a debug build after a SIGHUP).

use std::io::{self, BufWriter, Write};

/// Endpoints of each model.
const PROVIDERS: usize = 10;

fn main() -> io::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let endpoints = arguments.next().and_then(|count| count.parse().ok()).unwrap_or(50_000);
    let price = arguments.next().unwrap_or_else(|| "0.25".to_owned());
    write(&mut BufWriter::new(io::stdout().lock()), endpoints, &price)
}

fn write(out: &mut impl Write, endpoints: usize, price: &str) -> io::Result<()> {
    writeln!(out, "listeners:\n  - address: 127.0.0.1:24080\noperations:\n  address: 127.0.0.1:24090\ndefaults:\n  anonymous: true")?;
    writeln!(out, "providers:")?;
    for provider in 0..PROVIDERS {
        writeln!(out, "  provider-{provider}:\n    base_url: http://127.0.0.1:{}/v1\n    credentials: [none]", 24_100 + provider)?;
    }
    writeln!(out, "models:")?;
    for model in 0..endpoints.div_ceil(PROVIDERS) {
        writeln!(out, "  author/model-{model}:\n    name: Model {model}")?;
    }
    writeln!(out, "endpoints:")?;
    for endpoint in 0..endpoints {
        let model = endpoint / PROVIDERS;
        let provider = endpoint % PROVIDERS;
        writeln!(out, "  - provider: provider-{provider}\n    model: author/model-{model}\n    upstream_model: model-{model}-instruct")?;
        writeln!(out, "    context_length: 131072\n    max_output: 16384\n    quantization: fp8\n    region: eu-west-1")?;
        writeln!(out, "    prices:\n      prompt: {price}\n      completion: 1.25\n      cache_read: 0.025")?;
        writeln!(out, "    data_policy:\n      trains: false\n      retains: false")?;
        writeln!(out, "    inputs: [text, image]")?;
    }
    out.flush()
}
