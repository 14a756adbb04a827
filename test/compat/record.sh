#!/usr/bin/env bash
# Writes the files in testdata from a commit. It needs the history of the project.
#
#   record.sh promised COMMIT       what COMMIT offers is promised from now on
#   record.sh stored COMMIT NAME    testdata/stored/NAME.tar.gz, written by COMMIT's slim-cp;
#                                   with "encrypted" in NAME: encrypted secrets, and contexts
set -euo pipefail
cd "$(dirname "$0")/../.."
usage="usage: record.sh promised COMMIT | record.sh stored COMMIT NAME"
kind=${1:?$usage} commit=${2:?$usage} testdata=$PWD/test/compat/testdata
source=$(mktemp -d)
trap 'rm -rf "$source"' EXIT
git archive "$commit" | tar -x -C "$source"

case $kind in
promised)
  apidiff=$(make -s apidiff)
  # The tests of today describe the code of that commit.
  cp --parents test/compat/*.go config/compat_test.go cmd/*/compat_test.go "$source"
  cd "$source"
  mkdir -p test/compat/testdata/promised
  go test -tags compat -run '^TestCompat' -skip 'GoAPI|StoredData' ./test/compat ./config ./cmd/slim-{cp,node} ./cmd/slimctl -args -record
  cp test/compat/testdata/promised/*.txt "$testdata/promised"
  rm -r test scripts docs deploy
  GOFLAGS=-trimpath "$apidiff" -m -w "$testdata/promised/go.zip" "$(go list -m)"
  ;;
stored)
  name=${3:?$usage}
  go build -C "$source" -o bin/ ./cmd/slim-cp
  go test -count=1 -v -tags compat -run '^TestStore$' ./test/compat \
    -args -store.binaries "$source/bin" -store.archive "$testdata/stored/$name.tar.gz"
  ;;
*)
  echo "$usage" >&2
  exit 2
  ;;
esac
