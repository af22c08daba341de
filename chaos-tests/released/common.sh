# shellcheck shell=bash
# The definitions that the scripts in this directory share.

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# The ports are part of the stored data.
port=28401

fail() {
    echo "released: ${release:+$release: }$*" >&2
    exit 1
}

require() {
    local tool
    for tool in "$@"; do
        command -v "$tool" >/dev/null || fail "$tool is not installed; install it and try again"
    done
}

all_releases() { awk '!/^#/ { print $1 }' "$here/releases.txt"; }

# Sets `release`, `level` and `commit` from the release's line in releases.txt.
select_release() {
    while read -r release level commit; do
        if [ "$1" = "$release" ] || [ "$1" = "$commit" ]; then return; fi
    done < <(grep -v '^#' "$here/releases.txt")
    fail "$1 is not a release; choose from $(all_releases | xargs)"
}

# The features of the selected release.
has_kafka_http_and_users() { [ "$level" -ge 6 ]; }
has_archive_and_topic_options() { [ "$level" -ge 11 ]; }
has_append_permission() { [ "$level" -ge 12 ]; }
has_tiered_key_index() { [ "$level" -ge 12 ]; }

# unpack_programs RELEASE_DIR BIN_DIR
unpack_programs() {
    local program
    mkdir -p "$2"
    for program in quorate quorate-node; do
        zstd -qdc "$1/$program.zst" >"$2/$program.$$" || fail "$1/$program.zst cannot be unpacked; delete $1 to rebuild it"
        chmod +x "$2/$program.$$"
        mv "$2/$program.$$" "$2/$program"
    done
}

# Creates the directory `work`, and hides the user's settings and contexts from the programs.
isolate() {
    local variable
    work=$(mktemp -d)
    for variable in ${!QUORATE_*}; do unset "$variable"; done
    export XDG_CONFIG_HOME=$work/config
    export QUORATE_SERVER=127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))
    export LC_ALL=C
}

# sorted_records CLI TOPIC
sorted_records() { "$1" consume "$2" --format '%t %p %o %d %k|%v|%h\n' | sort; }

checksum() { python3 -c 'import hashlib, sys; print(hashlib.sha256(sys.stdin.buffer.read()).hexdigest())'; }

# Sends an HTTP request for the records of shop/audit, with these arguments of curl.
audit_request() { curl -q --silent --noproxy '*' "$@" "127.0.0.1:$((port + 200))/v1/topics/shop:audit/records"; }

append_with_idempotency_key() { audit_request --fail --header 'Idempotency-Key: invoice-42' --data paid; }
