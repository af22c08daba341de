#!/usr/bin/env bash
# Checks the scripts of the repository: shell with shellcheck, Python with ruff, and Python that is not a test with mypy.
#
#   scripts/lint.sh TARGET_DIR
#
# The files in lint-exempt.txt predate these checks. Do not add to that list.
set -euo pipefail
tools=$(mkdir -p "$1" && cd "$1" && pwd)/lint
cd "$(dirname "$0")/.."
requirements=(ruff==0.17.8 mypy==2.5.0)

shell=() python=() typed=()
while IFS= read -r -d '' file; do
    if [ ! -f "$file" ] || grep -qxF -- "$file" scripts/lint-exempt.txt; then continue; fi
    first_line=
    case ${file##*/} in *.*) ;; *) IFS= read -r first_line <"$file" || true ;; esac
    if [[ $file == *.sh || $file == *.bash || $first_line =~ ^#!.*[/\ ](ba|da)?sh($|\ ) ]]; then
        shell+=("$file")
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

if [ ${#python[@]} -eq 0 ]; then exit 0; fi
if [ "$(cat "$tools/installed" 2>/dev/null)" != "${requirements[*]}" ]; then
    python3 -m venv --clear "$tools"
    "$tools/bin/pip" install --quiet --disable-pip-version-check "${requirements[@]}"
    echo "${requirements[*]}" >"$tools/installed"
fi
"$tools/bin/ruff" check --no-cache --line-length 140 --select E,F,W,B,I,UP -- "${python[@]}"
# One at a time, because scripts in different directories may have the same name. They may import exempt files, which have no types.
for file in "${typed[@]}"; do
    "$tools/bin/mypy" --cache-dir "$tools/cache" --strict --allow-untyped-calls --follow-imports silent --ignore-missing-imports -- "$file"
done
