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

# Compiles and lints. A build that follows a small change keeps data for the next one, unless the crate is optimized: that would take
# much longer. Cargo doesn't know of it, and so regards the results of both kinds of build as current.
compile() {
    level=0
    for argument; do
        case $argument in opt-level=*) level=${argument#*=} ;; esac
    done
    if [ -n "$STRONGROOM_INCREMENTAL" ] && [ -n "$CARGO_CRATE_NAME" ] && [ "$level" = 0 ]; then
        set -- "$@" -C "incremental=$STRONGROOM_INCREMENTAL" -C codegen-units=256
    fi
    clippy-driver "$@"
}

case " $* " in
*" --test "*)
    # A profile that optimises a crate also optimises its test programs, which takes longer than running them. Only two need it, because
    # they compute much with a second implementation.
    case $CARGO_PKG_NAME/$CARGO_CRATE_NAME in
    strongroom-crypto/curves | strongroom-crypto/quantum) ;;
    *) set -- "$@" -C opt-level=0 ;;
    esac
    compile "$@"
    ;;
*" --cfg test "*)
    # A benchmark, which this build doesn't run.
    compile "$@" -C opt-level=0
    ;;
*/src/lib.rs\ * | */src/main.rs\ *)
    compile "$@"
    check_documentation "$@"
    ;;
*) compile "$@" ;;
esac
