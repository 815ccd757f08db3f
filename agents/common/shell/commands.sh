# Functions for shell agents that run the commands of users.

# A line for `sh -c` that runs $VIGIL_COMMAND. The command is in no list of arguments, where its own `pgrep -f` would find it.
# The shell stays the parent of the command ("exit" keeps it from becoming the command), so that it can be killed in any case.
RUN_COMMAND='eval "$VIGIL_COMMAND"; exit $?'

# as_user [USER [GROUP]]: set AS_USER to the words that run a program as this user. Fail if there is no such user.
as_user() {
    AS_USER=
    [ -n "$1" ] || return 0
    gid=$(id -g -- "$1" 2> /dev/null) || return 1
    AS_USER="setpriv --reuid $1 --regid ${2:-$gid} --init-groups --"
}

# check_state RESOURCE: set CHECK_STATE to the file of an ocf:vigil:Check. Its first word is the result on this node.
check_state() {
    case $1 in
        *[:/]*) set -- "$(printf '%s' "$1" | tr ':/' '--')" ;;
    esac
    CHECK_STATE="${HA_RSCTMP:-/run/resource-agents}/Check-$1"
}

# keepalived_decides [ADDRESS]: succeed while a change-over only observes the running keepalived, which also manages this address.
keepalived_decides() {
    read -r its_process its_addresses 2> /dev/null < "${HA_RSCTMP:-/run/resource-agents}/keepalived-decides" || return 1
    read -r its_name 2> /dev/null < "/proc/$its_process/comm" && [ "$its_name" = keepalived ] || return 1
    case " $its_addresses " in
        *" $1 "*) ;;
        *) [ -z "$1" ] ;;
    esac
}

# each_entry LIST COMMAND: run the command with the words of each entry. The list has semicolons. It needs `set -f`.
each_entry() {
    of_entry=$2 outer_ifs=$IFS IFS=';'
    set -- $1
    IFS=$outer_ifs
    for entry; do
        case $entry in *[![:space:]]*) "$of_entry" $entry ;; esac
    done
}
