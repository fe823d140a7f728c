# Tools that are not part of a Rust toolchain, each pinned and kept under the target folder. Sourced after `report.sh`.

conformance=crates/testkit/conformance
venv="$target/ci/venv"

# cargo_tool NAME VERSION: from conda-forge where that has it, and otherwise built. Without optimisation that takes a third of the time, and none of
# the tools is slow.
cargo_tool() {
    local name=$1 version=$2
    local root="$target/ci/$name-$version"
    if [ ! -x "$root/bin/$name" ]; then
        echo "    installing $name $version" >&2
        micromamba create --yes --prefix "$root" --override-channels --channel conda-forge "$name=$version" >"$target/ci/install-$name.log" 2>&1 ||
            CARGO_TARGET_DIR="$target/ci/tools" quietly "install-$name" \
                cargo install --quiet --locked --profile dev --root "$root" "$name@$version" >&2
    fi
    PATH="$root/bin:$PATH"
}

# conda_packages FOLDER ARGUMENT...: installs packages of conda-forge into FOLDER once. Returns 1 with the reason in `missing`.
conda_packages() {
    local root=$1 name=${1##*/}
    local log="$target/ci/install-$name.log"
    [ ! -e "$root/installed" ] || return 0
    missing="$name is needed: install micromamba, which gets it from conda-forge"
    command -v micromamba >/dev/null || return 1
    echo "    installing $name into $root"
    rm -rf "$root"
    missing="conda-forge did not supply $name for this machine: see $log"
    micromamba create --yes --prefix "$root" --override-channels --channel conda-forge "${@:2}" >"$log" 2>&1 || return 1
    touch "$root/installed"
}

# A Python with `venv`: found, installed by the system's package manager when we may, or named as missing.
python_with_venv() {
    local candidate
    for candidate in python3 python3.14 python3.13 python3.12 python3.11; do
        if "$candidate" -c 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 11))' 2>/dev/null; then
            command -v "$candidate"
            return
        fi
    done
    return 1
}

install_python() {
    command -v apt-get >/dev/null && [ "$(id -u)" = 0 ] || return 1
    echo "    installing python3-venv with apt-get" >&2
    (apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends python3 python3-venv) \
        >"$target/ci/install-python.log" 2>&1
}

# node_tool: puts Node.js from conda-forge on the PATH, unless a release that is new enough is there. Returns 1 with the reason in `missing`.
node_tool() {
    local major=26
    local root="$target/ci/nodejs-$major"
    ! node -e "process.exit(parseInt(process.versions.node) >= $major ? 0 : 1)" 2>/dev/null || return 0
    conda_packages "$root" "nodejs=$major" || { missing+=", or install Node.js $major yourself" && return 1; }
    PATH="$root/bin:$PATH"
}

# node_packages FOLDER: installs its lock file, if that is newer than the packages.
node_packages() {
    local installed=$1/node_modules/.package-lock.json
    [ ! "$1/package-lock.json" -nt "$installed" ] || { quietly "npm-ci-${1##*/}" npm --prefix "$1" ci && touch "$installed"; }
}

# sdk_clients: Node, the Python environment and the Node packages, from the lock files, once per lock.
# Returns 1 with a sentence in `missing` when this machine cannot have them.
sdk_clients() {
    local python lock stamp
    python=$(python_with_venv) || { install_python && python=$(python_with_venv); } || {
        missing='Python 3.11 or newer with the venv module is needed (Debian and Ubuntu: apt-get install python3-venv; Fedora: dnf install python3; macOS: brew install python)'
        return 1
    }
    node_tool || return
    lock=$(cksum <"$conformance/python/requirements.txt")
    stamp="$venv/installed-from"
    if [ "$(cat "$stamp" 2>/dev/null)" != "$lock" ]; then
        echo "    installing the SDKs for Python into $venv"
        rm -rf "$venv"
        quietly python-venv "$python" -m venv "$venv"
        quietly pip-install "$venv/bin/python" -m pip install --disable-pip-version-check --no-deps --require-hashes \
            -r "$conformance/python/requirements.txt"
        echo "$lock" >"$stamp"
    fi
    node_packages "$conformance/node"
    PATH="$venv/bin:$PATH"
}

# coding_agent: installs the agents that `agents.py` finds beside their lock file. Needs Node, which `sdk_clients` brings.
coding_agent() { node_packages "$conformance/agents"; }

# locked_venv NAME LOCK: a Python environment in $target/ci/NAME with exactly the packages of a lock file. Needs `sdk_clients`.
locked_venv() {
    local folder=$target/ci/$1 lock
    lock=$(cksum <"$2")
    [ "$(cat "$folder/installed-from" 2>/dev/null)" != "$lock" ] || return 0
    echo "    installing $1 into $folder"
    quietly "$1-venv" python -m venv --clear --without-pip "$folder"
    quietly "$1-pip" python -m pip --python "$folder/bin/python" install --disable-pip-version-check --no-compile --no-deps --require-hashes -r "$2"
    echo "$lock" >"$folder/installed-from"
}

# console_packages: Playwright and an OpenID provider. Needs Node, which `sdk_clients` brings.
console_packages() { node_packages "$conformance/console"; }

# codex_sign_in_tools: an OpenID provider, and the keyring in which Codex keeps its tokens.
codex_sign_in_tools() {
    console_packages
    hash dbus-run-session gnome-keyring-daemon 2>/dev/null || debian_packages dbus gnome-keyring
}

# console_tools: Chromium, Playwright and an OpenID provider, and ClickHouse's engine in CHDB_PYTHON. Needs `sdk_clients`, and returns 1 like it.
console_tools() {
    [ -n "${CHROMIUM:-}" ] || server chromium 'Chromium is needed (Debian: apt-get install chromium); name another browser of its family in CHROMIUM' || return
    console_packages
    locked_venv chdb "$conformance/console/requirements.txt"
    export CHDB_PYTHON="$target/ci/chdb/bin/python"
}

# chart_tools: Helm 3 and the models of custom resources, from their lock file, once per lock. Needs Node, which `sdk_clients` brings.
chart_tools() { node_packages helm/tests/chart; }

# linters: what reads scripts and tests that are not Rust, from the lock files beside `.ci/lint/check`. Returns 1 like `sdk_clients`, which brings Node.
linters() {
    local tools="$target/ci/lint" lock
    sdk_clients || return
    lock=$(cat .ci/lint/requirements.txt .ci/lint/package-lock.json | cksum)
    if [ "$(cat "$tools/installed-from" 2>/dev/null)" != "$lock" ]; then
        echo "    installing the linters into $tools"
        rm -rf "$tools"
        quietly lint-venv python -m venv "$tools"
        quietly lint-pip "$tools/bin/python" -m pip install --disable-pip-version-check --no-deps --require-hashes -r .ci/lint/requirements.txt
        cp .ci/lint/package.json .ci/lint/package-lock.json .ci/lint/.npmrc "$tools"
        quietly lint-npm npm --prefix "$tools" ci
        echo "$lock" >"$tools/installed-from"
    fi
    PATH="$tools/node_modules/.bin:$tools/bin:$PATH"
}

# wheel_tools: what packs and installs a wheel, from the lock file beside `.ci/wheel/run`.
wheel_tools() {
    local tools=$target/ci/wheel-tools python lock
    lock=$(cksum <.ci/wheel/requirements.txt)
    if [ "$(cat "$tools/installed-from" 2>/dev/null)" != "$lock" ]; then
        python=$(python_with_venv) || { install_python && python=$(python_with_venv); } || fail 'Python 3.11 or newer with the venv module is needed'
        echo "    installing wheel, uv and pipx into $tools"
        quietly wheel-venv "$python" -m venv --clear "$tools"
        quietly wheel-pip "$tools/bin/python" -m pip install --disable-pip-version-check --no-deps --require-hashes -r .ci/wheel/requirements.txt
        echo "$lock" >"$tools/installed-from"
    fi
    PATH="$tools/bin:$PATH"
}

# server COMMAND MISSING: a server that tests start, from the package of the same name: found, installed by the system's package manager when we
# may, or named as missing.
server() {
    command -v "$1" >/dev/null && return
    if command -v apt-get >/dev/null && [ "$(id -u)" = 0 ]; then
        echo "    installing $1 with apt-get" >&2
        (apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$1") >"$target/ci/install-$1.log" 2>&1 || true
    fi
    command -v "$1" >/dev/null && return
    missing=$2
    return 1
}

# For the tests of the quota store.
redis_server() {
    server redis-server 'redis-server 7 or newer is needed (Debian and Ubuntu: apt-get install redis-server; Fedora: dnf install redis; macOS: brew install redis)'
}

# For the tests of alerts and dashboards. It brings `promtool`.
alertmanager_server() { server prometheus-alertmanager 'Alertmanager is needed (Debian: apt-get install prometheus-alertmanager)'; }

prometheus_server() {
    server prometheus 'prometheus 2.42 or newer is needed (Debian and Ubuntu: apt-get install prometheus; macOS: brew install prometheus; else from its releases)'
}

# For the growth tests, which count instructions.
valgrind_tool() {
    server valgrind 'valgrind is needed (Debian and Ubuntu: apt-get install valgrind; Fedora: dnf install valgrind)'
}

# llama_server: exports LLAMA_SERVER, which is llama.cpp from conda-forge unless it is set. Returns 1 like `sdk_clients`.
llama_server() {
    local build=9222
    local root="$target/ci/llama.cpp-$build"
    [ -z "${LLAMA_SERVER:-}" ] || return 0
    conda_packages "$root" "llama.cpp=$build=cpu*" || { missing+=', or name your own llama-server in LLAMA_SERVER' && return 1; }
    export LLAMA_SERVER="$root/bin/llama-server"
}

# compose_tool: puts `docker-compose` from conda-forge on the PATH. Returns 1 like `sdk_clients`.
compose_tool() {
    local version=5.5.1
    local root="$target/ci/docker-compose-$version"
    conda_packages "$root" "docker-compose=$version" || return 1
    PATH="$root/bin:$PATH"
}

# opentofu_tool: puts `tofu` from conda-forge on the PATH, and exports RESTAPI_PROVIDER, the folder of that provider. Returns 1 like `sdk_clients`.
opentofu_tool() {
    local version=1.11.5 provider=3.0.0
    local root="$target/ci/opentofu-$version-restapi-$provider"
    conda_packages "$root" "opentofu=$version" "terraform-provider-restapi=$provider" || return 1
    PATH="$root/bin:$PATH"
    local folders=("$root"/plugins/*/*/restapi)
    export RESTAPI_PROVIDER=${folders[0]}
}

# presidio_analyzer: exports PRESIDIO_PYTHON, which has the analyzer, and PRESIDIO_MODEL, spaCy's small English model. The model is not on PyPI.
# Needs `sdk_clients`, and returns 1 like it.
presidio_analyzer() {
    local version=3.8.0
    local root="$target/ci/en_core_web_sm-$version"
    conda_packages "$root" --no-deps "spacy-model-en_core_web_sm=$version" || return 1
    locked_venv presidio "$conformance/presidio/requirements.txt"
    export PRESIDIO_PYTHON="$target/ci/presidio/bin/python" PRESIDIO_MODEL="$root/en_core_web_sm/en_core_web_sm-$version"
}

# For `.ci/image check`. The package `systemd` has `systemd-analyze`, and does not replace the machine's init system.
image_tools() { debian_packages buildah dnsmasq-base iproute2 jq openssl systemd; }

# small_models: exports TIDEGATE_MODELS, a folder with three models as GGUF, written once per converter and lock. Needs the Python of
# `sdk_clients`, and returns 1 like it.
small_models() {
    local source=$conformance/models log="$target/ci/download-models.log" lock
    export TIDEGATE_MODELS="$target/ci/models"
    local tools=$TIDEGATE_MODELS/venv
    lock=$(cat "$source/requirements.txt" "$source/weights.py" "$source/to_gguf.py" | cksum)
    [ "$(cat "$TIDEGATE_MODELS/converted-from" 2>/dev/null)" != "$lock" ] || return 0
    echo "    downloading 3 models (450 MB) and converting them into $TIDEGATE_MODELS"
    quietly models-venv python -m venv --clear --without-pip "$tools"
    quietly models-pip python -m pip --python "$tools/bin/python" install --disable-pip-version-check --no-compile --no-deps --require-hashes \
        -r "$source/requirements.txt"
    missing="the models cannot be downloaded from Hugging Face (see $log)"
    "$tools/bin/python" "$source/weights.py" download "$TIDEGATE_MODELS" >"$log" 2>&1 || return 1
    quietly convert-models "$tools/bin/python" "$source/weights.py" convert "$TIDEGATE_MODELS"
    rm -rf "$tools"
    echo "$lock" >"$TIDEGATE_MODELS/converted-from"
}

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# debian_packages NAME...: installs what is missing.
debian_packages() {
    local absent=()
    for name in "$@"; do
        dpkg-query --show --showformat '${db:Status-Status}' "$name" 2>/dev/null | grep -q '^installed' || absent+=("$name")
    done
    [ ${#absent[@]} != 0 ] || return 0
    command -v apt-get >/dev/null || fail "these packages of Debian or Ubuntu are needed: ${absent[*]}"
    echo "    installing ${absent[*]} with apt-get" >&2
    quietly install-packages as_root sh -c 'apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"' - "${absent[@]}"
}
