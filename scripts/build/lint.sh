#!/usr/bin/env bash
# Checks the scripts of the repository: shell with shellcheck, Go with gofmt and go vet, Python with ruff, and Python that is not a
# test with mypy.
#
#   scripts/build/lint.sh TARGET_DIR
#
# The files in lint-exempt.txt predate these checks. Do not add to that list.
set -euo pipefail
tools=$(mkdir -p "$1" && cd "$1" && pwd)/lint
cd "$(dirname "$0")/../.."
requirements=(ruff==0.17.8 mypy==2.5.0)

shell=() go=() python=() typed=()
while IFS= read -r -d '' file; do
    if [ ! -f "$file" ] || grep -qxF -- "$file" scripts/build/lint-exempt.txt; then continue; fi
    first_line=
    case ${file##*/} in *.*) ;; *) IFS= read -r first_line <"$file" || true ;; esac
    if [[ $file == *.sh || $file == *.bash || $first_line =~ ^#!.*[/\ ](ba|da)?sh($|\ ) ]]; then
        shell+=("$file")
    elif [[ $file == *.go ]]; then
        go+=("$file")
    elif [[ $file == *.py || $first_line =~ ^#!.*python ]]; then
        python+=("$file")
        [[ /$file =~ /(tests/|test_[^/]*$|conftest\.py$) ]] || typed+=("$file")
    fi
done < <(git ls-files -z --cached --others --exclude-standard)

if command -v shellcheck >/dev/null; then
    shellcheck --external-sources --source-path=SCRIPTDIR -- "${shell[@]}"
    echo "shellcheck: ${#shell[@]} files passed"
else
    echo "shellcheck is not installed, so ${#shell[@]} shell scripts were not checked (Debian: apt-get install shellcheck)" >&2
    [ -z "${CI:-}" ]
fi

# Only this module is vetted, because the others would download and compile Kafka clients and a NATS server.
module=chaos-tests/linearizability
# This fails if Go is older than the module requires.
if go -C $module list -m >/dev/null 2>&1; then
    unformatted=$("$(go env GOROOT)/bin/gofmt" -l "${go[@]}")
    [ -z "$unformatted" ] || { echo "Go files are not formatted; run gofmt -w ${unformatted//$'\n'/ }" >&2 && exit 1; }
    echo "gofmt: ${#go[@]} files passed"
    if go -C $module mod download; then
        go -C $module vet ./...
        echo "go vet: $module passed"
    else
        echo "skipped: go vet (Porcupine could not be downloaded)"
    fi
else
    echo "skipped: gofmt and go vet (Go 1.27 or later is not installed)"
fi

if [ ${#python[@]} -eq 0 ]; then exit 0; fi
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${requirements[*]}" ]; then
    python3 -m venv --clear "$tools"
    "$tools/bin/pip" install --quiet --disable-pip-version-check "${requirements[@]}"
    echo "${requirements[*]}" >"$tools/installed"
fi
"$tools/bin/ruff" check --no-cache --target-version py315 --line-length 140 --select E,F,W,B,I,UP -- "${python[@]}"
# One at a time, because scripts in different directories may have the same name. They may import exempt files, which have no types.
for file in "${typed[@]}"; do
    "$tools/bin/mypy" --cache-dir "$tools/cache" --python-version 3.15 --strict --allow-untyped-calls --follow-imports silent --ignore-missing-imports -- "$file"
done
