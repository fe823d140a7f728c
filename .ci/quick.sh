# The README's tests. Sourced after `report.sh`. They use only Cargo, and share every compiled crate with `cargo run`.

# The pure crates on the request path, whose unit tests run.
quick_crates=(capacity guardrails http inspection json ledger pattern quality routing wire wire-core)
# Their integration tests, without simulations and valgrind, and the journeys against the binary.
quick_targets=(dialects guardrails journeys)
# With these packages in a command, Cargo gives each dependency the features of `cargo run`.
same_features=(--package=tidegate --package=tidegate-dev-features)

quick_tests() {
    local command=(cargo test --locked "${same_features[@]}" "${quick_crates[@]/#/--package=tidegate-}" --lib "${quick_targets[@]/#/--test=}")
    command -v cargo >/dev/null || fail 'Rust is needed: https://rustup.rs'
    section 'Build'
    "${command[@]}" --no-run
    section 'Pure crates and journeys'
    "${command[@]}" --no-fail-fast -- --format terse | tee "$target/ci/quick.log" ||
        fail "$(sed -n 's/^---- \(.*\) stdout ----$/\1/p' "$target/ci/quick.log" | xargs): the output is above. To run one again without another build:

    ${command[*]} NAME"
    close_section
    cat <<TEXT

$(awk '/^test result:/ { passed += $4 } END { print passed }' "$target/ci/quick.log") tests passed in $(spent "$began"). Left out:

    bash .ci/test --crate=edge --crate=control --crate=quota
                            the unit tests of the edge, the control plane and quotas; any other crate in the same way
    bash .ci/test rust      all other Rust tests: also Redis, simulations, growth under valgrind
    bash .ci/run --changed  the tests and suites of what you have changed
    bash .ci/run            what a change must pass: also linters, official SDKs, the Helm chart and a browser
    bash .ci/run --all      also Kubernetes, coding agents, MCP, clouds, batches, real models and the image

These install the programs that they need, and some of their tests need root. \`bash .ci/test --help\` lists every suite.
TEXT
}

# Prints the same tests as a filter of cargo-nextest.
quick_filter() {
    printf '(package(=tidegate-%s) and kind(lib)) or ' "${quick_crates[@]}"
    printf 'binary(=%s) or ' "${quick_targets[@]}"
    echo 'none()'
}
