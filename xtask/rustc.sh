#!/bin/sh
# Compiles a crate of the workspace for `cargo xtask test`. Cargo passes rustc and its arguments.
#
# Clippy compiles as rustc does. `cargo clippy` would only check, which takes a second pass through every dependency.
#
# A profile that optimises a crate also optimises its test programs, which takes longer than running them. Only the tests of
# cryptography need it.
case " $* " in
*" --test "*) [ "$CARGO_PKG_NAME" = strongroom-crypto ] || set -- "$@" -C opt-level=0 ;;
esac
exec clippy-driver "$@"
