#!/bin/sh
# Prints the commit of the checkout in the working directory, as programs name it; nothing outside of a checkout.
#
#   packaging/commit.sh
#
# With changes that are not committed, the programs are not those of that commit: then it ends with "-dirty".
set -eu
commit=$(git rev-parse --short=12 HEAD 2>/dev/null) || exit 0
changes=$(git --no-optional-locks status --porcelain)
echo "$commit${changes:+-dirty}"
