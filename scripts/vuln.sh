#!/usr/bin/env bash
# Runs govulncheck against an offline copy of Go's vulnerability database, which is a Go
# module. Fails if the code calls a vulnerable function of a dependency. Findings in the
# installed Go's own library are listed only: a newer Go mends them. Needs Python.
set -euo pipefail
cd "$(dirname "$0")/.."

checker=v1.9.0
database=${VULNDB:-v0.0.0-20261105234957-e22db6528018}
dir=${XDG_CACHE_HOME:-$HOME/.cache}/slim-cp/vuln/$checker-$database

if [ ! -e "$dir/complete" ]; then
  GOBIN=$dir go install "golang.org/x/vuln/cmd/govulncheck@$checker"
  GOBIN=$dir go install "golang.org/x/vulndb/cmd/indexdb@$database"
  "$dir/indexdb" -vulns "$(go env GOMODCACHE)/golang.org/x/vulndb@$database/data/osv" -out "$dir/db"
  touch "$dir/complete"
fi

"$dir/govulncheck" -db "file://$dir/db" -format json ./cmd/... | python3 -c '
import json, sys
text, found = sys.stdin.read().strip(), set()
while text:
    message, end = json.JSONDecoder().raw_decode(text)
    text, finding = text[end:].lstrip(), message.get("finding")
    if finding and "function" in finding["trace"][0]:
        found.add((finding["trace"][0]["module"], finding["osv"], finding.get("fixed_version", "no version")))
for finding in sorted(found):
    print("%s: %s, fixed in %s" % finding)
ours = sum(module != "stdlib" for module, _, _ in found)
print("%d findings in dependencies, %d in the standard library" % (ours, len(found) - ours))
sys.exit(ours > 0)'
