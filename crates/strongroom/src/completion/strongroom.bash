# shellcheck shell=bash
# Completes the command strongroom in bash. The command itself says what can follow.

_strongroom() {
    local program=${1/#\~\//$HOME/} line=${COMP_LINE:0:COMP_POINT} answer
    type -P -- "$program" >/dev/null || program=strongroom
    mapfile -t answer < <(
        exec 2>/dev/null
        # The command needs the variables of `--home $DIR`.
        rest=$line
        while [[ $rest =~ \$\{?([A-Za-z_][A-Za-z0-9_]*)(.*) ]]; do
            export "${BASH_REMATCH[1]}"
            rest=${BASH_REMATCH[2]}
        done
        printf '%s\0%s' "$line" "${2-}" | command "$program" completions bash --answer
    )
    COMPREPLY=("${answer[@]:1}")
    case ${answer[0]-} in
    beginnings) compopt -o nospace ;;
    files) compopt -o default ;;
    folders) compopt -o dirnames ;;
    programs)
        compopt -o filenames
        mapfile -t COMPREPLY < <(compgen -c -- "${2-}")
        ;;
    esac 2>/dev/null
    return 0
}

complete -F _strongroom strongroom
