#!/bin/sh
# Compiles and lints a crate of the workspace for `cargo xtask`. Cargo passes rustc and its arguments.
#
# Clippy compiles as rustc does, and rustdoc reads the dependencies that are compiled. `cargo clippy` and
# `cargo doc` would each take another pass through every dependency.
set -e

# Writes the command that checks the crate's documentation into a file, as arguments of `env`.
# `compile::check_documentation` runs it later, so that builds which don't need the check don't wait for it.
defer_documentation() {
    shift
    option=
    for argument; do
        shift
        case $option:$argument in
        # The output directory is PROFILE/build/PACKAGE/HASH/out.
        --out-dir:*) option='' pending=$argument/../../../../rustdoc ;;
        -*:*) option= ;;
        :-C | :-l | :--out-dir) option=$argument ;;
        :--emit=* | :--error-format=* | :--json=*) ;;
        *) set -- "$@" "$argument" ;;
        esac
    done
    if [ -n "$CARGO_BIN_NAME" ]; then
        set -- "$@" --document-private-items --allow rustdoc::private-intra-doc-links
    fi
    mkdir -p "$pending"
    {
        # The variables that the sources read with `env!`.
        env -0 | grep -zE '^(CARGO_PKG_|CARGO_MANIFEST_DIR=|OUT_DIR=|BUNDLED_FILE=)'
        printf '%s\0' rustdoc "$@"
    } >"$pending/$CARGO_PKG_NAME${CARGO_BIN_NAME:+.bin}"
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
    # Errors of Clippy become warnings, so that they fail the tests but not `quickstart`.
    clippy-driver "$@" --cap-lints warn
}

case " $* " in
*" --emit=dep-info,metadata "*)
    # `cargo check`, whose results a later check may replace before rustdoc reads them.
    compile "$@"
    ;;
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
    defer_documentation "$@"
    ;;
*) compile "$@" ;;
esac
