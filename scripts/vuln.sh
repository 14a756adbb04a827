#!/usr/bin/env bash
# Runs govulncheck against an offline copy of Go's vulnerability database, which is a Go
# module. It takes the newest copy, or the version in $VULNDB. Needs Python.
#
#   vuln.sh       fails if the code calls a vulnerable function of a dependency. Findings in the
#                 installed Go's own library are listed only: a newer Go mends them.
#   vuln.sh go    says whether the installed Go has known vulnerabilities, called or not. It fails
#                 only if it cannot tell.
set -euo pipefail
cd "$(dirname "$0")/.."

checker=v1.9.0
indexer=v0.0.0-20261105234957-e22db6528018
cache=${XDG_CACHE_HOME:-$HOME/.cache}/slim-cp/vuln
tools=$cache/$checker-$indexer

database=$(go list -m -f '{{.Version}}' "golang.org/x/vulndb@${VULNDB:-latest}")
if [ ! -e "$tools/indexdb" ]; then
  GOBIN=$tools go install "golang.org/x/vuln/cmd/govulncheck@$checker"
  GOBIN=$tools go install "golang.org/x/vulndb/cmd/indexdb@$indexer"
fi
if [ ! -e "$cache/$database/complete" ]; then
  (cd / && go mod download "golang.org/x/vulndb@$database") # Inside the module this would change go.sum.
  "$tools/indexdb" -vulns "$(go env GOMODCACHE)/golang.org/x/vulndb@$database/data/osv" -out "$cache/$database/db"
  touch "$cache/$database/complete"
fi

check() {
  "$tools/govulncheck" -db "file://$cache/$database/db" -format json "$@"
}

echo "by the database golang.org/x/vulndb@$database:"
case ${1:-} in
"") check ./cmd/... | python3 scripts/vuln.py ;;
go) check -C cmd/slim-cp -scan module | python3 scripts/vuln.py go ;;
*) echo "usage: vuln.sh [go]" >&2; exit 2 ;;
esac
