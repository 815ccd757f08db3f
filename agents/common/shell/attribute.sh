# Functions for agents that keep their result TOLD in the file STATE and in a node attribute.

reason() {
    echo "${OCF_EXIT_REASON_PREFIX:-ocf-exit-reason:}$*" >&2
}

publish() {
    "${HA_SBIN_DIR:+$HA_SBIN_DIR/}attrd_updater" -n "$OCF_RESKEY_attribute" "$@"
}

unpublished() {
    reason "the attribute $OCF_RESKEY_attribute cannot be set"
    exit $ERROR
}

# STATE does not show what the cluster knows: a restart of the daemons deletes the attribute, and so can an operator. A write costs more than
# most checks, so a recurring monitor first looks at the daemon's copy of this node's attributes. Without that copy, each monitor writes.
is_published() {
    [ "${OCF_RESKEY_CRM_meta_interval:-0}" != 0 ] && [ -n "$VIGIL_RUN_DIR" ] || return 1
    known=
    read -r known 2> /dev/null < "$VIGIL_RUN_DIR/attributes.json"
    case $known in
        *"\"$OCF_RESKEY_attribute\": \"$TOLD\""*) return 0 ;;
    esac
    return 1
}

# Overwrite the first line in place, so that a reader never finds the file empty.
save() {
    echo "$TOLD $OTHERWISE" 1<> "$STATE"
}

stop() {
    [ -e "$STATE" ] || return 0
    publish -D || unpublished
    rm -f "$STATE" "$STATE.hangs" "$STATE.began"
}
