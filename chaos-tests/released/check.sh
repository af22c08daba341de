#!/usr/bin/env bash
# Checks a build against the programs and the data of releases. See docs/internals/compatibility.md.
set -euo pipefail
# shellcheck source=common.sh
. "$(dirname "$0")/common.sh"
cache=${XDG_CACHE_HOME:-$HOME/.cache}/quorate/releases

usage() {
    cat <<'TEXT'
usage: check.sh BIN_DIR [COMMIT...]   check these releases [all], and build those that are not cached
       check.sh --cached BIN_DIR      check only the cached releases
       check.sh --programs [COMMIT]   print a directory with the programs of a release [the last]

BIN_DIR contains quorate and quorate-node. RELEASES_DIR may name an additional, read-only cache.
TEXT
}

# Prints the release's directory in the first cache where it contains this file.
find_cached() {
    local directory
    for directory in "${RELEASES_DIR:-$cache}/$release" "$cache/$release"; do
        if [ -f "$directory/$1" ]; then
            echo "$directory"
            return
        fi
    done
    return 1
}
# build.sh and generate.sh write these files last.
cached_programs() { find_cached quorate-node.zst; }
cached_data() { find_cached records.sums; }

provide_programs() {
    require zstd
    cached_programs >/dev/null || "$here/build.sh" "$release" "$cache/$release" >&2
    unpack_programs "$(cached_programs)" "$cache/$release/bin"
}

provide_data() {
    if cached_data >/dev/null; then return; fi
    # A missing tool is reported before the long build.
    if has_kafka_http_and_users; then require kcat; fi
    provide_programs
    echo "released: $release: generating its data in $cache/$release" >&2
    "$here/generate.sh" "$release" "$cache/$release/bin" "$cache/$release"
}

# check BIN_DIR COMMIT...
check() {
    local bin=$1
    local status=0
    local name
    shift
    for name in quorate quorate-node; do
        [ -x "$bin/$name" ] || release='' fail "$bin/$name is missing; run make programs"
    done
    for name in "$@"; do select_release "$name"; done
    for name in "$@"; do
        select_release "$name"
        require zstd tar curl python3
        provide_data
        "$here/check-release.sh" "$release" "$bin" "$(cached_programs)" "$(cached_data)" || status=1
    done
    return $status
}

read -ra releases < <(all_releases | xargs)
case $#:${1:-} in
1:--help | 1:-h) usage ;;
[12]:--programs)
    select_release "${2:-$(all_releases | tail -n 1)}"
    provide_programs
    echo "$cache/$release/bin"
    ;;
2:--cached)
    shift
    for release in "${releases[@]}"; do
        if cached_data >/dev/null; then set -- "$@" "$release"; else echo "skipped: release $release (not cached, run make released)"; fi
    done
    check "$@"
    ;;
0: | *:-*)
    usage >&2
    exit 2
    ;;
1:*) check "$1" "${releases[@]}" ;;
*) check "$@" ;;
esac
