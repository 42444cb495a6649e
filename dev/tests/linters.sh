#!/usr/bin/env bash
# dev/lint accepts good files, and names the fault of a bad one in each language.
set -euo pipefail
PROGRAM=dev/tests/linters.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"
. "$DEV_DIR/tests/checks.sh"

work=$(mktemp -d); trap 'rm -rf "$work"' EXIT
cd "$work"
git init --quiet
mkdir tests program
printf 'def double(n: int) -> int:\n    return 2 * n\n' >source.py
printf 'def double(n):\n    return 2 * n\n' >tests/untyped.py
printf 'console.log(1);\n' >script.js
printf 'package main\n\nfunc main() {}\n' >program/main.go
install -D /dev/stdin "$(grep -m 1 '\.py$' "$DEV_DIR/linters/exempt")" <<<'import os'
succeeds "good files, untyped tests and exempt files pass" "$DEV_DIR/lint" .

# rejects LAW FILE CONTENT PATTERN
rejects() {
  printf '%b' "$3" >"$2"; chmod +x "$2"
  refuses "$1" "$4" "$DEV_DIR/lint" .
  rm "$2"
}
rejects "an unused import in a Python test fails" tests/new.py 'import os\n' F401
rejects "Python source without types fails" new.py 'def f(n):\n    return n\n' no-untyped-def
rejects "a Python script without a suffix is checked" tool '#!/usr/bin/env python3\nimport os\n' F401
rejects "an undefined name in JavaScript fails" new.js 'missing();\n' no-undef
rejects "Go that is not formatted fails" program/new.go 'package  main\n' 'not formatted'
rejects "a wrong format string in Go fails" program/new.go 'package main\n\nimport "fmt"\n\nfunc f() { fmt.Printf("%d", "") }\n' 'wrong type'
install -D /dev/stdin .git/broken/gofmt <<<$'#!/bin/sh\necho gofmt is broken >&2; exit 2'
refuses "a gofmt that fails is no pass" 'gofmt is broken' env PATH="$work/.git/broken:$PATH" "$DEV_DIR/lint" .
rejects "a work tree whose files cannot be listed fails" .git/index junk 'cannot list'

# lint_rust ACTIVE INSTALLED ARGUMENT...: with these versions of Rust in PATH and in rustup. Prints the command that it runs.
lint_rust() {
  mkdir -p "$work/bin"
  printf '#!/bin/sh\n%s\n' "echo rustc $1 -" >"$work/bin/rustc"
  printf '#!/bin/sh\n%s\n' 'echo cargo "$@"' >"$work/bin/cargo"
  printf '#!/bin/sh\n%s\n' "[ \$2 = $2 ] && echo rustup \$*" >"$work/bin/rustup"
  chmod +x "$work"/bin/*
  PATH=$work/bin:$PATH "$DEV_DIR/lint-rust" "${@:3}"
}
pinned=$(<"$DEV_DIR/linters/rust-version")
equal "the pinned Rust in PATH needs no rustup" "$(lint_rust "$pinned" none clippy)" 'cargo clippy -- -D warnings'
equal "a newer Rust does not lint" "$(lint_rust 9.0.0 "$pinned" clippy)" "rustup run $pinned cargo clippy -- -D warnings"
refuses "the lint fails without the pinned Rust" "Rust $pinned with 'cargo clippy' is not installed" lint_rust 9.0.0 none clippy
refuses "and says how to install it" 'dev/lint-rust install' lint_rust 9.0.0 none fmt
check "with --available, another clippy only warns" '^cargo clippy -- --cap-lints warn$' lint_rust 9.0.0 none --available clippy
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
