#!/bin/sh
# Compiles a crate of the workspace for `cargo xtask test`, and checks it. Cargo passes rustc and its arguments.
#
# Clippy compiles as rustc does, and rustdoc reads the dependencies that are compiled. `cargo clippy` and `cargo doc` would each take
# another pass through every dependency.
set -e

# Warns of broken links in the documentation.
check_documentation() {
    shift
    is_value=false
    for argument; do
        shift
        case $is_value:$argument in
        true:*) is_value=false ;;
        *:-C | *:-l | *:--out-dir) is_value=true ;;
        *:--emit=*) ;;
        *) set -- "$@" "$argument" ;;
        esac
    done
    pages=$(mktemp -d)
    trap 'rm -r "$pages"' EXIT
    rustdoc "$@" --out-dir "$pages" ${CARGO_BIN_NAME:+--document-private-items --allow rustdoc::private-intra-doc-links}
}

case " $* " in
*" --test "*)
    # A profile that optimises a crate also optimises its test programs, which takes longer than running them. Only two need it, because
    # they compute much with a second implementation.
    case $CARGO_PKG_NAME/$CARGO_CRATE_NAME in
    strongroom-crypto/curves | strongroom-crypto/quantum) ;;
    *) set -- "$@" -C opt-level=0 ;;
    esac
    clippy-driver "$@"
    ;;
*" --cfg test "*)
    # A benchmark, which this build doesn't run.
    clippy-driver "$@" -C opt-level=0
    ;;
*/src/lib.rs\ * | */src/main.rs\ *)
    clippy-driver "$@"
    check_documentation "$@"
    ;;
*) clippy-driver "$@" ;;
esac
