#!/bin/sh
# Uses installed programs as a newcomer does, in a home of their own: three nodes start, take a record, return it and stop.
#
#   packaging/first_use.sh BIN_DIR
set -eu
programs=$(realpath "$1") home=$(mktemp -d) port=${BASE_PORT:-17401}
cd "$home"
as_user() {
    env -i HOME="$home" PATH="$programs" QUORATE_SERVER="127.0.0.1:$port" quorate "$@"
}
trap 'as_user local stop >/dev/null; rm -rf "$home"' EXIT
as_user local start --detach --base-port "$port" >/dev/null
as_user topic create greetings >/dev/null
echo hello | as_user produce greetings >/dev/null
[ "$(as_user consume greetings)" = hello ]
echo "$(as_user --version | sed -n 1p) has started three nodes, which have returned a record"
