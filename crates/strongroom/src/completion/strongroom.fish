# Completes the command strongroom in fish. The command itself says what can follow.

function __strongroom
    set -l program (commandline -opc | string match -v -- '*=*' | string replace -r '^~/' "$HOME/")[1]
    command -q -- "$program"; or set program strongroom
    set -l line (commandline -cp | string collect)
    set -l answer (printf '%s\0' "$line" | command $program completions fish --answer 2>/dev/null)
    set -l word (commandline -ct)
    switch "$answer[1]"
        case words beginnings
            set -e answer[1]
            string join \n -- $answer
        case files
            __fish_complete_path "$word"
        case folders
            __fish_complete_directories "$word" ''
        case programs
            __fish_complete_command
    end
end

complete -c strongroom -f -a '(__strongroom)'
