#!/usr/bin/env bash
# Runs every fuzz target for a while (default 10s): scripts/fuzz.sh [TIME]
set -euo pipefail
cd "$(dirname "$0")/.."

go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./... | while read -r package; do
  go test -vet=off -list '^Fuzz' "$package" | sed -n '/^Fuzz/p' | while read -r target; do
    go test -run '^$' -fuzz "^$target\$" -fuzztime "${1:-10s}" "$package"
  done
done
