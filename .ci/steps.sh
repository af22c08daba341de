# shellcheck shell=bash
# The functions of .ci/run.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/ci
cache_gib_max=40
log=$cache.log

# In a fresh clone every file is newer than any cached build, so cargo would compile the whole workspace. The checks therefore run in
# a second checkout in the cache, where git rewrites only the files that have changed.
enter_cached_checkout() {
    local origin=$PWD
    # These would point to the directories of the caller.
    unset CARGO_TARGET_DIR GIT_DIR GIT_WORK_TREE GIT_INDEX_FILE
    export CARGO_TERM_COLOR=never CI=true CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-1}
    mkdir -p "$cache"
    # Released when the script exits. The checks do not inherit it, so a process that they leave behind cannot hold it.
    if [ "${1:-}" != --locked ]; then exec flock --close --timeout 7200 "$cache.lock" bash .ci/run --locked; fi
    if [ -n "$(git status --porcelain)" ]; then echo "uncommitted changes are not tested" >&2; fi
    cd "$cache" || exit
    rm -f "$log" .git/*.lock # of an earlier run, which may have been killed
    git init --quiet
    git fetch --quiet --update-shallow "$origin" HEAD
    git checkout --quiet --force --detach FETCH_HEAD
    git clean --quiet -ffdx --exclude=/target
    # Cargo never deletes outdated builds.
    if [ -d target ] && [ "$(du -s --block-size=1G target | cut -f1)" -gt $cache_gib_max ]; then rm -r target; fi
    # After a failure, the check that runs beside it still stops its servers.
    trap 'wait; grep "^== .*: FAILED" "$log" || true' EXIT
}

install_packages() {
    dpkg --status "$@" >/dev/null 2>&1 || { apt-get update -qq && apt-get install -y -qq "$@" >/dev/null; }
}

say() {
    echo "$*" | tee -a "$log"
}

# step COMMAND...: runs a check, and prints how long it took. A check reports what it leaves out in lines that start with "skipped: ".
step() {
    local started=$SECONDS
    say "== $*"
    "$@" 2>&1 | tee -a "$log" || { say "== $*: FAILED after $((SECONDS - started)) s" && exit 1; }
    say "== $*: passed in $((SECONDS - started)) s"
}

# step_if_changed PATTERN COMMAND...: skips a check that has passed with the same compiler and the same files that match PATTERN.
step_if_changed() {
    local pattern=$1 inputs passed
    shift
    inputs=$(rustc --version && git ls-files --format='%(path) %(objectname)' | grep -E "^($pattern)")
    passed=target/passed/${*//[ \/]/-}
    if [ "$inputs" = "$(cat "$passed" 2>/dev/null)" ]; then
        say "skipped: ${*: -1} (unchanged since it passed)"
        return
    fi
    step "$@"
    mkdir -p target/passed
    echo "$inputs" >"$passed"
}

# with_tool PROGRAM COMMAND...: skips a step that needs a program for which Debian has no package.
with_tool() {
    if command -v "$1" >/dev/null; then "${@:2}"; else say "skipped: ${*: -1} ($1 is not installed)"; fi
}

summarize() {
    local skipped
    # The other forms are those of the Kafka clients and of Python's unittest.
    skipped=$(sed -nE 's/^skipped: //p; s/^([a-z-]+)  +skipped .*/the client \1/p; s/.* skipped \x27(.*)\x27$/\1/p' "$log" | sort -u | paste -sd';')
    skipped=${skipped:-nothing}
    echo "== all checks passed in $SECONDS s; skipped: ${skipped//;/; }"
}
