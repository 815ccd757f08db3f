# The parameter vmac of ocf:vigil:IPaddr: the address is on a macvlan interface, whose hardware address moves with it.
#
# The interface is recognised by its parent and its hardware address, so one that keepalived has made counts, too.
# Several addresses may share it. It is removed with the last one, or only set down while ocf:vigil:VirtualMAC keeps it.

vmac_validate() {
    PARENT=$OCF_RESKEY_nic x='[0-9a-f]'
    VMAC=$OCF_RESKEY_vmac
    case $VMAC in *[A-F]*) VMAC=$(echo "$VMAC" | tr A-F a-f) ;; esac
    case $VMAC in
        $x[02468ace]:$x$x:$x$x:$x$x:$x$x:$x$x) ;;
        *) configuration_error "vmac is '$OCF_RESKEY_vmac', expected a unicast hardware address such as 00:00:5e:00:01:33" ;;
    esac
    [ -n "$PARENT" ] || configuration_error "vmac needs the parameter nic"
    case $OCF_RESKEY_vmac_name in
        *[!0-9a-zA-Z_.-]* | ????????????????*)
            configuration_error "vmac_name is '$OCF_RESKEY_vmac_name', expected at most 15 letters, digits and _.-" ;;
    esac
    VMAC_KEPT="${HA_RSCTMP:-/run/resource-agents}/VirtualMAC-$PARENT-$VMAC.kept"
    vmac_find
}

# Set VMAC_NIC to the interface, or to nothing. The rest of the agent takes it for `nic`.
vmac_find() {
    VMAC_NIC=
    while read -r _ name rest; do
        case "$name $rest" in
            *"@$PARENT: "*"link/ether $VMAC "*) VMAC_NIC=${name%@*} ;;
        esac
    done <<END
$(ip -o link show type macvlan 2>/dev/null)
END
    OCF_RESKEY_nic=${VMAC_NIC:-${OCF_RESKEY_vmac_name:-vmac}}
}

vmac_set() {
    echo "$2" 2>/dev/null > "/proc/sys/net/$1"
}

vmac_choose_prefix() {
    if [ -z "$OCF_RESKEY_cidr_netmask" ]; then
        OCF_RESKEY_nic=$PARENT
        choose
        OCF_RESKEY_cidr_netmask=$PREFIX
    fi
}

vmac_create() {
    # In the mode "private", the parent would not get the multicasts of another router with this hardware address.
    for wanted in $OCF_RESKEY_vmac_name 'vmac%d'; do
        [ -z "$VMAC_NIC" ] || break
        error=$(ip link add link "$PARENT" name "$wanted" address "$VMAC" type macvlan mode bridge 2>&1)
        vmac_find
    done
    [ -n "$VMAC_NIC" ] || { reason "cannot add an interface with $VMAC to $PARENT: $error"; exit $ERROR; }
    OCF_RESKEY_nic=$VMAC_NIC
    [ -z "$ONLY" ] || ONLY="dev $VMAC_NIC"
    # The interface makes no addresses of its own, and answers only for ours. Replies may leave by the parent (ip-sysctl.rst).
    vmac_set "ipv6/conf/$VMAC_NIC/addr_gen_mode" 1
    vmac_set "ipv6/conf/$VMAC_NIC/accept_ra" 0
    vmac_set "ipv4/conf/$VMAC_NIC/arp_ignore" 1
    vmac_set "ipv4/conf/$VMAC_NIC/rp_filter" 2
    [ $FAMILY = -4 ] || return 0
    # The parent must neither answer for the address nor ask in its name, or the neighbours learn the real hardware address.
    read -r ignores < "/proc/sys/net/ipv4/conf/$PARENT/arp_ignore"
    { [ "$ignores" != 0 ] || vmac_set "ipv4/conf/$PARENT/arp_ignore" 1; } && vmac_set "ipv4/conf/$PARENT/arp_announce" 2 ||
        echo "WARNING: cannot set arp_ignore=1 and arp_announce=2 for $PARENT" >&2
}

vmac_remove() {
    [ -n "$VMAC_NIC" ] || return 0
    while read -r _ _ _ other _; do
        # keepalived copies the link-local address of the parent.
        [ -z "$other" ] || [ -n "$(ip -o addr show dev "$PARENT" to "${other%/*}")" ] || return 0
    done <<END
$(ip -o addr show dev "$VMAC_NIC" 2>/dev/null)
END
    # An interface that is up sends multicast reports, from which the switches would learn the wrong port.
    if [ -e "$VMAC_KEPT" ]; then set -- set dev "$VMAC_NIC" down; else set -- delete dev "$VMAC_NIC"; fi
    error=$(ip link "$@" 2>&1) || { vmac_find; [ -z "$VMAC_NIC" ]; } ||
        { reason "cannot remove $VMAC_NIC: $error"; exit $ERROR; }
}

# Addresses that share the interface may start and stop at the same time.
vmac_locked() {
    mkdir -p "${HA_RSCTMP:=/run/resource-agents}"
    exec 9> "$HA_RSCTMP/IPaddr-vmac.lock"
    flock 9
    vmac_find
}

# vmac_each COMMAND: run it for each word NAME,PARENT,MAC of the parameter vmacs.
vmac_each() {
    for vmac_word in $OCF_RESKEY_vmacs; do
        case $vmac_word in
            ?*,?*,?*) ;;
            *) configuration_error "vmacs has '$vmac_word', expected NAME,INTERFACE,MAC, such as vrrp.51,eth0,00:00:5e:00:01:33" ;;
        esac
        OCF_RESKEY_vmac_name=${vmac_word%%,*} OCF_RESKEY_vmac=${vmac_word##*,} vmac_word=${vmac_word#*,}
        OCF_RESKEY_nic=${vmac_word%,*}
        vmac_validate
        "$1"
    done
}

vmac_perform() {
    case $1 in
        start) vmac_locked; vmac_choose_prefix; vmac_create; start ;;
        stop) vmac_locked; stop; vmac_remove ;;
        monitor | status)
            monitor
            # Switches forget a hardware address that sends nothing, and then flood its traffic to all ports.
            NIC=$FOUND_NIC OCF_RESKEY_announce_count=$((OCF_RESKEY_announce_count > 0))
            [ "${OCF_RESKEY_CRM_meta_interval:-0}" = 0 ] || announce ;;
    esac
}
