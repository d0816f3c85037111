#compdef strongroom
# Completes the command strongroom in zsh. The command itself says what can follow.

_strongroom() {
    local program=${${(Q)words[1]}/#\~\//$HOME/} MATCH MBEGIN MEND rest=$LBUFFER
    local -a answer offered match mbegin mend
    local -a assigned=(${(M)${(z)LBUFFER}:#STRONGROOM_(HOME|CONFIG)=*})
    whence -p -- "$program" >/dev/null || program=strongroom
    # The loop gives the command the variables of `--home $DIR`.
    answer=("${(@f)$(
        exec 2>/dev/null
        while [[ $rest =~ '\$[{]?([A-Za-z_][A-Za-z0-9_]*)(.*)' ]]; do
            (( ${+parameters[$match[1]]} )) && export $match[1]
            rest=$match[2]
        done
        printf '%s\0' "$assigned ${words[1,CURRENT-1]} $QIPREFIX$PREFIX" | command "$program" completions zsh --answer
    )}")
    offered=("${(@)answer[2,-1]}")
    [[ $answer[1] == (words|beginnings) ]] || compset -P '--[^=]#='
    case $answer[1] in
    words) _describe -t values strongroom offered ;;
    beginnings) _describe -t values strongroom offered -S '' ;;
    files) _files ;;
    folders) _files -/ ;;
    programs) _command_names -e ;;
    *) return 1 ;;
    esac
}

if [[ $funcstack[1] == _strongroom ]]; then
    _strongroom "$@"
else
    compdef _strongroom strongroom
fi
