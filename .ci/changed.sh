# What `.ci/run --changed` tests. Sourced after `report.sh`.

# checks_of PATH: prints the arguments of `.ci/test` for a changed file, besides the tests of its own crate.
checks_of() {
    local conformance=crates/testkit/conformance
    case $1 in
    "$conformance"/python/api/*) echo scripts api ;;
    "$conformance"/python/* | "$conformance"/node/* | "$conformance"/media/* | "$conformance"/migration/*) echo scripts sdk ;;
    # The other folders have the names of their suites.
    "$conformance"/*/*) echo scripts "$(cut -d / -f 4 <<<"$1")" ;;
    "$conformance"/*) echo scripts sdk ;;
    crates/fuzz/*) echo lint ;;
    crates/console/*) echo console ;;
    crates/quota/* | crates/ledger/*) echo histories ;;
    crates/journal/* | crates/durable/* | crates/consensus/* | crates/control/*) echo fixtures ;;
    proto/* | crates/proto/*) echo --crate=proto fixtures ;;
    crates/routing/* | crates/health/*) echo --crate=health twin ;;
    crates/wire/* | crates/wire-core/* | crates/json/*) echo sdk recordings ;;
    crates/edge/* | crates/net/* | crates/http/*) echo --crate=testkit sdk ;;
    crates/spec/* | crates/config/* | crates/monitoring/*) echo chart ;;
    crates/scim/* | crates/identity/*) echo operations ;;
    crates/cloud/*) echo clouds ;;
    crates/catalog/*) echo catalog ;;
    helm/* | k8s/*) echo scripts chart ;;
    Cargo.toml | Cargo.lock | .deny.toml) echo lint rust ;;
    Dockerfile | .dockerignore) echo builds ;;
    .ci/*) echo scripts ;;
    docs/*) echo docs ;;
    esac
}

# changed_checks BASE: prints the arguments of `.ci/test` for all that differs from BASE, committed or not. One on each line.
changed_checks() {
    local path
    { git diff --name-only --no-renames "$1" -- && git ls-files --others --exclude-standard; } | while read -r path; do
        case $path in
        *.md) echo docs && continue ;;
        crates/testkit/conformance/* | crates/fuzz/*) ;;
        crates/*/*) echo "--crate=$(cut -d / -f 2 <<<"$path")" ;;
        loadtest/*) echo --crate=loadtest ;;
        esac
        checks_of "$path"
    done | tr ' ' '\n' | sort -u
}
