#!/bin/sh
# Installs the compilers, libraries and emulator for the other Linux architecture. For Debian 12, as root.
set -eu
case $(uname -m) in
x86_64) arch=aarch64 debian=arm64 compiler=g++-aarch64-linux-gnu ;;
*) arch=x86_64 debian=amd64 compiler=g++-x86-64-linux-gnu ;;
esac
set -- "$compiler" qemu-user-static "libstdc++6:$debian"
[ -d "$(rustc --print target-libdir --target $arch-unknown-linux-gnu)" ] || set -- "$@" rustc-web "libstd-rust-web-dev:$debian"
if dpkg --status "$@" >/dev/null 2>&1; then exit 0; fi
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
    echo "cannot install $*: that needs Debian and root access" >&2
    exit 1
fi
dpkg --add-architecture $debian
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null
