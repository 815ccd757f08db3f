# Functions for agents with a keeper (agents/keeper/). They save the start of Python while the keeper's verdict is good.

# ask_keeper PRODUCT ACTION: end the agent with the result of the action. Return if the agent in Python has to do it.
ask_keeper() {
    case $- in *x*) return 0 ;; esac  # The shell's trace would show the password. That of Python hides it.
    files="${HA_RSCTMP:-/run/resource-agents}/$1-${OCF_RESOURCE_INSTANCE%%:*}"
    read_verdict || return 0
    case $2-$code in
        monitor-0 | monitor-8) [ -e "$files.news" ] || has_new_password || exit "$code" ;;
        promote-0) change_role promote 8 ;;
        demote-8) change_role demote 0 ;;
    esac
}

# Set code and problem. Fail unless a living keeper has given the verdict lately (agents/common/formats/monitor_result.py).
read_verdict() {
    [ -r "$files.verdict" ] && read -r code keeper until_s problem < "$files.verdict" && read -r now_s _ < /proc/uptime &&
        [ "${now_s%.*}" -lt "$until_s" ] && [ -e "/proc/$keeper" ]
}

# A keeper with an outdated password has to be replaced.
has_new_password() {
    [ -r "$files.password" ] && IFS= read -r password < "$files.password" && [ "$password" != "$OCF_RESKEY_password" ]
}

# change_role ACTION CODE: the action has succeeded if the verdict then has this code. The keeper gets `actions.SHARE` of the time.
change_role() {
    program="${VIGIL_PYTHON%/*}/vigil-ask"
    [ -x "$program" ] || return 0
    problem=$("$program" "$files.socket" "$1" $((${OCF_RESKEY_CRM_meta_timeout:-20000} * 4 / 5)) "$files.verdict")
    case $? in
        0) read_verdict || return 0 ;;
        1) code=1 ;;
        *) return 0 ;;
    esac
    [ "$code" != "$2" ] || exit 0
    [ -n "$problem" ] || return 0
    printf '%s\n' "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$problem" >&2
    exit "$code"
}
