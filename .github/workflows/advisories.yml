# Checks our crates against the RustSec database: every day, and whenever they change. deny.toml has the exceptions.
name: advisories

on:
  push:
    branches: [main]
    paths: [Cargo.lock, deny.toml]
  pull_request:
    paths: [Cargo.lock, deny.toml]
  schedule:
    - cron: "11 4 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: dtolnay/rust-toolchain@stable
      # The newest version, because an old one cannot read newer advisories.
      - run: cargo install --locked --debug cargo-deny
      - run: cargo deny --locked check advisories
