# Functions that the agents for addresses share. They read ACTION, FAMILY, NIC and IP.

reason() {
    echo "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$*" >&2
}

configuration_error() {
    # Nothing can have been started with such parameters.
    [ "$ACTION" != stop ] || exit $OK
    reason "$*"
    exit $NOT_CONFIGURED
}

number() {
    case "$2" in
        '' | *[!0-9]*) configuration_error "$1 is '$2', expected a number" ;;
    esac
}

# Removing an IPv4 address also removes the others of its network that came after it, unless the kernel is told to promote them (ip-sysctl.rst).
# Sets LEFT to these addresses where the setting cannot be changed, as in containers.
protect_others() {
    LEFT=
    [ $FAMILY = -4 ] || return 0
    setting=/proc/sys/net/ipv4/conf/$1/promote_secondaries
    promotes=
    read -r promotes 2>/dev/null < "$setting"
    [ "$promotes" = 1 ] || echo 1 2>/dev/null > "$setting" || LEFT=$(ip -o -4 addr show dev "$1" secondary)
}

# "2: eth0    inet 192.0.2.11/24 brd 192.0.2.255 scope global secondary eth0:web\       valid_lft forever preferred_lft forever"
restore_others() {
    [ -n "$LEFT" ] || return 0
    nic=$1
    echo "$LEFT" | while read -r _ _ _ other rest; do
        [ "${other%/*}" = "$IP" ] || [ -n "$(ip -o -4 addr show dev "$nic" to "${other%/*}/32")" ] && continue
        options=
        # shellcheck disable=SC2086 # the words are wanted
        set -- $rest
        while [ $# -gt 0 ]; do
            case "$1" in
                brd | scope | metric) options="$options $1 $2"; shift ;;
                valid_lft | preferred_lft) options="$options $1 ${2%sec}"; shift ;;
                noprefixroute) options="$options $1" ;;
                "$nic":*) options="$options label ${1%?}" ;; # without the backslash
            esac
            shift
        done
        # shellcheck disable=SC2086
        ip addr add "$other" $options dev "$nic"
    done
}

helper() {
    "${VIGIL_PYTHON:-python3}" -I -S "${VIGIL_AGENTS_DIR:-$(dirname "$(readlink -f "$0")")/..}/common/net/garp.py" "$@"
}

# Clients reach the address only after the announcement, so a program in C does it: Python would need 30 ms to start.
announce() {
    [ "$OCF_RESKEY_announce_count" -gt 0 ] || return 0
    set -- "$NIC" "$IP" "$OCF_RESKEY_announce_count" "$OCF_RESKEY_announce_interval_ms"
    # Descriptor 9 is the lock of vmac.
    { exec 9>&-; "${VIGIL_PYTHON%/*}/vigil-announce" "$@" || helper announce "$@"; } </dev/null >/dev/null 2>&1 &
}

need_ip() {
    if ! command -v ip >/dev/null 2>&1; then
        reason "the program ip (iproute2) is not installed"
        exit $NOT_INSTALLED
    fi
}
