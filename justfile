# Short names for what the scripts and cargo do. `just` lists them; none of them is needed.

_default:
    @just --list --unsorted

# A recording that begins before it was asked for, on this machine (root)
demo *ARGS:
    dev/demo {{ARGS}}

# The tests that need no cluster, or the areas named: just test api store (root)
test *AREAS:
    dev/test {{AREAS}}

# What continuous integration runs (root)
ci:
    bash .ci/run

# The areas that it has left due (root)
due:
    dev/test due

# Compile everything, tests too
check:
    cargo check --workspace --all-targets

# Format Rust, then show what clippy and shellcheck find
lint:
    dev/lint-rust --available fmt --all
    dev/lint-rust --available clippy --workspace --all-targets
    dev/tests/shellcheck.sh

# The tests inside one crate: just unit trawl-filter
unit CRATE:
    cargo test -p {{CRATE}} --lib

# Write CRDs and generated documentation anew
generate:
    cargo run -p trawl-api --bin crdgen -- crds --webhooks deploy/base/webhooks.yaml --reference docs/reference/api.md --conditions docs/reference/conditions.md
    cargo run -p trawl-operator -- config reference >docs/reference/configuration.md
    cargo run -p trawl-events --example schema >docs/observation.schema.json
    dev/nix-check --write

# The programs, optimized
build:
    cargo build --release --workspace --bins --locked

# Debian packages of an area: just packages unit (root)
packages *AREAS:
    dev/packages {{AREAS}}

# A Kubernetes cluster with one real node; `just cluster down` stops it (root)
cluster COMMAND="up":
    dev/cluster {{COMMAND}}

# An API server and an S3 server, for tests by hand
servers COMMAND="up":
    dev/control-plane {{COMMAND}}
    dev/s3 {{COMMAND}}

# Run every parser of outside bytes under the fuzzer: just fuzz filter --seconds 60
fuzz *ARGS:
    dev/fuzz {{ARGS}}

# Measure captured beside its peers, filters, or an installation; `just bench --help` lists them (root)
bench *ARGS:
    dev/bench {{ARGS}}

# The API documentation of the crates, in a browser
doc:
    cargo doc --workspace --no-deps --open
