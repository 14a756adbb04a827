#!/usr/bin/env bash
# Lints shell, JavaScript and Python, and checks the types of the console's source and of the examples.
# The files in older-files.txt were there before their linters and are left out: add none.
# "make lint-scripts" installs ESLint, TypeScript, ruff and mypy; shellcheck must be on the PATH.
set -euo pipefail
cd "$(dirname "$0")/../.."
here=scripts/lint
PATH=$PWD/$here/node_modules/.bin:$PWD/$here/venv/bin:$PATH
status=0

# check PATTERN COMMAND... runs the command with the newer files whose path matches.
check() {
  local files
  mapfile -t files < <(find . -regextype posix-extended -regex '.*/(\.git|node_modules|venv)|\./(bin|dist)' -prune \
    -o -type f -regex "\./$1" -printf '%P\n' | grep -vxFf $here/older-files.txt | sort)
  echo "$2: ${#files[@]} files"
  ((${#files[@]} == 0)) || "${@:2}" "${files[@]}" || status=1
}

# The type checker also reports on the older files that a newer one imports.
# shellcheck disable=SC2317 # check calls it
types() {
  local output
  output=$(tsc --noEmit --allowJs --checkJs --strict --pretty false --target esnext --module es2022 "$@" 2>&1) ||
    ! grep -v '^ ' <<<"$output" | grep -vf <(sed 's/.*/^&(/' "$here"/older-files.txt)
}

check '.*\.sh' shellcheck --external-sources --source-path=SCRIPTDIR
check '.*\.m?js' eslint --config $here/eslint.config.js --max-warnings 0
check 'northbound/console/web/.*\.m?js' types
check '.*\.py' ruff check --no-cache --quiet --target-version py314 # The SDK's examples run with 3.14.
# The packages of A2A and of agntcy-app-sdk are too large to install for this, so their types count as unknown.
check 'docs/examples/.*\.py' mypy --strict --ignore-missing-imports --allow-subclassing-any --cache-dir /dev/null --no-error-summary
exit $status
