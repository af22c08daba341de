#!/bin/sh
# Makes everything that is released, in dist/: archives, Debian packages, the container image, the Helm chart, and their checksums.
#
#   packaging/release.sh TARGET_DIR [PROGRAMS_DIR OUT_DIR]
#
# Whoever builds the same commit in the same way gets the same bytes. With PROGRAMS_DIR, programs that are there already are packed into
# OUT_DIR. With PACK_QUICKLY=1 there is no image, and the rest is hardly compressed: for checks only.
# ARCHS selects the architectures to build [x86_64 aarch64].
set -eu
cd "$(dirname "$0")/.."
target=$(realpath -m "$1") out=${3:-dist}
version=$(packaging/version.sh)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH LC_ALL=C.UTF-8
archs=$(uname -m)
if [ $# -lt 2 ]; then
    archs=${ARCHS:-x86_64 aarch64}
    # Fails now, not after the first build.
    for arch in $archs; do (. packaging/toolchain.sh); done
fi
quickly=${PACK_QUICKLY:-} level=9
if [ -n "$quickly" ]; then level=1; fi

# One version, since another one may pack other bytes. Built without optimisation, which would take longer than all packing.
tools=$target/packaging
CARGO_PROFILE_DEV_DEBUG=false ${CARGO:-cargo} install --quiet --locked --debug --root "$tools" --target-dir "$tools/build" cargo-deb@3.8.0
if [ -n "$(git status --porcelain)" ]; then
    echo "there are changes that are not committed, so nobody else can build this release" >&2
fi

if [ $# -lt 2 ]; then
    rm -rf dist
    for arch in $archs; do packaging/programs.sh "$target" "dist/programs/$arch" "$arch"; done
fi
rm -rf dist/trees
mkdir -p "$out" dist/trees

# pack ARCHIVE DIRECTORY NAME: the directory, under another name.
pack() {
    tar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX --format=ustar \
        --transform="s,^\.,$3," -C "$2" -cf - . | gzip "-${level}n" >"$out/$1"
}
pack "quorate-chart-$version.tgz" packaging/helm/quorate quorate
cat >dist/changelog.Debian <<CHANGELOG
quorate ($version-1) stable; urgency=medium

  * CHANGELOG.md has the changes.

 -- The Quorate maintainers <maintainers@quorate.example>  $(date --utc --rfc-email --date "@$SOURCE_DATE_EPOCH")
CHANGELOG
for arch in $archs; do
    name=quorate-$version-$arch-linux built=dist/programs/$arch
    packaging/tree.sh "${2:-$built/bin}" dist/tree "$arch"
    pack "$name.tar.gz" dist/tree "$name"
    if [ -d "$built/debug" ]; then pack "$name-debug.tar.gz" "$built/debug" "$name-debug"; fi
    for package in quorate-cli quorate-node; do
        "$tools/bin/cargo-deb" --quiet --locked --no-build --no-strip ${quickly:+--fast} --target "$arch-unknown-linux-gnu" \
            --package "$package" --output "$out/"
    done
    mv dist/tree "dist/trees/$arch"
done
if [ -z "$quickly" ]; then packaging/image.py dist/trees "$version" "$out/quorate-$version-image.tar"; fi

rm -rf dist/trees dist/programs dist/changelog.Debian
(cd "$out" && sha256sum -- * >SHA256SUMS)
ls -l "$out"
