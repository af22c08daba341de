#!/bin/sh
# A wrapper of rustc that optimises test programs less than the libraries and programs that they test. Cargo's profiles cannot say that.
#
# Optimising the eighty test programs fully takes longer than running them.
case " $* " in
*" opt-level="*" --test "*)
    case ${CARGO_PKG_NAME:-} in
    # The tests of these mostly wait. Those of the others run nodes in their own process, or thousands of random cases.
    quorate | quorate-cli | quorate-cluster-config | quorate-views) exec "$@" -C opt-level=0 ;;
    *) exec "$@" -C opt-level=1 -C lto=off ;;
    esac
    ;;
esac
exec "$@"
