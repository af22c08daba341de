#!/usr/bin/env bash
# A wrapper of rustc that leaves the tests and examples of optimized crates unoptimized. Cargo's profiles cannot express that.
#
# Not sh: dash drops variables with a hyphen in their name, such as CARGO_BIN_EXE_quorate-node.
case "${CARGO_PKG_NAME:-} $* " in
# These run thousands of random cases.
*" log-engine/tests/engine/main.rs "*) ;;
"quorate-coordinator "*" --test "*) set -- "$@" -C opt-level=1 ;;
quorate*" --test "* | quorate*" sdk/examples/"* | quorate*" cli/examples/"* | quorate*" log-engine/benches/"*)
    set -- "$@" -C opt-level=0
    ;;
esac
exec ${NEXT_RUSTC_WRAPPER:+"$NEXT_RUSTC_WRAPPER"} "$@"
