"""Keywords of keepalived.conf(5) for keepalived 2.2 to 2.4, with their older names."""

from typing import Final

from crm.workflows.migration.importing.keywords import Table, table

KEEPALIVED: Final[Table] = table(
    "keepalived.conf",
    "keepalived.conf(5)",
    """
= include includer includem includew includeb includea: the settings of the files that it names
= global_defs vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process virtual_server virtual_server_group: see these blocks
! static_ipaddress static_routes static_rules: configure it in the network of each node (systemd-networkd, ifupdown, NetworkManager): it stays there
! track_group: an address of the node's own that disappears moves nothing here
= track_file vrrp_track_file: a clone of ocf:vigil:TrackFile and location rules
! bfd_instance: let a clone of ocf:heartbeat:ping or ocf:vigil:Check watch the neighbour, and use its node attribute in a location rule
! SSL: certificates of a check are not verified; for a check with a client's certificate use check=script with curl
! net_namespace net_namespace_ipvs: Vigil works in the namespace of the node
! interface_up_down_delays: set fall and rise of the link's check: it runs every 2 seconds, and when the link is lost
. garp_group: IPaddr announces an address by itself (announce_count, announce_interval_ms)
. namespace_with_ipsets instance use_pid_dir linkbeat_use_polling linkbeat_interfaces child_wait_time: it is about keepalived's own processes

[global_defs]
= notification_email notification_email_from smtp_server: the alert agent `mail`
= router_id lvs_id: the node's name
= vrrp_down_timer_adverts: timers.deadtime_ms
= smtp_alert smtp_alert_vrrp smtp_alert_checker: the alert agent `mail`
! no_email_faults: the alert `mail` reports faults, too
! lvs_timeouts: set it on each node, for example in a unit that runs once: ipvsadm --set TCP TCPFIN UDP
! lvs_sync_daemon lvs_sync_daemon_interface: connections are not handed over when the address moves; start the kernel's daemon yourself: ipvsadm --start-daemon
! startup_script shutdown_script: make a unit of it that runs before vigild
! notify_fifo notify_fifo_script vrrp_notify_fifo vrrp_notify_fifo_script lvs_notify_fifo lvs_notify_fifo_script: configure an alert (crm help guide/alerts)
. default_interface: it is for static addresses, which stay in the network of each node
= script_user: the user of vrrp_script and of the notify scripts of instances and sync groups
! nftables_ipvs nftables_ipvs_priority nftables_ipvs_start_fwmark: list the addresses in `virtual` of ocf:vigil:Director
= vrrp_startup_delay vrrp_delay_after_boot: timers.initdead_ms
= vmac_prefix vmac_addr_prefix: the names of the virtual interfaces
= vrrp_garp_master_refresh vrrp_garp_master_refresh_repeat: `refresh` and `refresh_count` of ocf:vigil:Addresses
. vrrp_mcast_group4 vrrp_mcast_group6 vrrp_version v3_checksum_as_v2: only `crm takeover keepalived` uses it, while it speaks VRRP
! rs_init_notifies: `notify` of ocf:vigil:Director runs when a server changes
. smtp_connect_timeout smtp_helo_name no_checker_emails checker_log_all_failures: the alert agents have a time-out of their own, and the event log has every change
. vrrp_skip_check_adv_addr vrrp_strict vrrp_check_unicast_src vrrp_lower_prio_no_advert
    vrrp_higher_prio_send_advert vrrp_notify_priority_changes log_unknown_vrids: Vigil's nodes have a protocol of their own
. vrrp_garp_master_delay vrrp_garp_master_repeat vrrp_garp_lower_prio_delay vrrp_garp_lower_prio_repeat
    vrrp_garp_interval vrrp_gna_interval vrrp_min_garp vrrp_garp_extra_if: IPaddr announces an address by itself (announce_count, announce_interval_ms)
. vrrp_iptables vrrp_ipsets vrrp_nftables nftables nftables_priority nftables_counters nftables_ifindex disable_local_igmp
    dynamic_interfaces: addresses are on the interfaces themselves, and no filter is needed for them
. lvs_flush lvs_flush_on_stop: ocf:vigil:Director removes what it has made
. use_symlink_paths set_supplementary_groups: a script runs by the path that the file gives, and with all groups of its user
. iproute_usr_dir iproute_etc_dir: the command ip finds the names of tables and protocols by itself
! state_file_location: `crm takeover keepalived` looks for keepalived's state in /tmp; remove this line and reload keepalived first
. enable_script_security: agents and their parameters are changed by the cluster's administrators only
. startup_script_timeout shutdown_script_timeout: it belongs to a script that is reported
. snmp_socket enable_snmp_vrrp enable_snmp_checker enable_snmp_rfc enable_snmp_rfcv2 enable_snmp_rfcv3 enable_snmp_keepalived enable_traps enable_dbus
    dbus_service_name dbus_no_interface_name snmp_vs_stats_update_interval snmp_rs_stats_update_interval: metrics and events are described in crm help guide/monitoring
. tmp_config_directory config_save_dir process_names process_name vrrp_process_name checker_process_name bfd_process_name max_auto_priority
    min_auto_priority_delay vrrp_priority checker_priority bfd_priority vrrp_no_swap checker_no_swap bfd_no_swap vrrp_cpu_affinity checker_cpu_affinity
    bfd_cpu_affinity vrrp_rt_priority checker_rt_priority bfd_rt_priority vrrp_rlimit_rttime checker_rlimit_rttime bfd_rlimit_rttime
    fifo_write_vrrp_states_on_reload vrrp_netlink_* lvs_netlink_* process_monitor_rcv_bufs process_monitor_rcv_bufs_force vrrp_rx_bufs_policy
    vrrp_rx_bufs_multiplier umask random_seed reload_check_config include_check reload_time_file reload_repeat reload_file
    data_use_instance stats_file_location json_file_location json_version: it is about keepalived's own processes

[vrrp_script]
= script interval timeout fall rise: a clone of ocf:vigil:Check, which keeps a node attribute
= weight: the score of the location rule that reads the attribute
= user: `user` of the check
. init_fail: a node counts as failed here until its first check is good

[vrrp_track_process]
= process: a clone of ocf:vigil:Check with pgrep
= weight quorum quorum_max full_command: see process
! param_match: the command of the check is pgrep; give it the pattern that you need (-f)
! delay fork_delay terminate_delay: set fall and rise of the check: it runs once a second

[vrrp_sync_group]
= group: one resource or group, so that all addresses move together
= track_script track_interface track_process notify_master notify_backup notify_fault notify notify_stop smtp_alert: as in a vrrp_instance, for the whole group
= track_file: a clone of ocf:vigil:TrackFile and location rules
! track_bfd: let a clone of ocf:heartbeat:ping watch the neighbour, and use its node attribute in a location rule
! notify_deleted: ocf:vigil:Notify runs `stop` when it is deleted with the addresses
. notify_priority_changes: scores are in  crm resource scores
= global_tracking sync_group_tracking_weight: the weights of the instances count, once for the whole group

[vrrp_instance]
= virtual_ipaddress virtual_ipaddress_excluded: an ocf:vigil:IPaddr for each of up to three addresses, or one ocf:vigil:Addresses for all
= interface: `nic` of the addresses, and a resource that watches its link
= dont_track_primary: no resource watches the link of the interface
= priority: the score of a location preference for the node
= state: with MASTER nopreempt has no effect, as in keepalived
= nopreempt preempt: resource-stickiness
= advert_int down_timer_adverts: timers.deadtime_ms
= unicast_src_ip mcast_src_ip: the node's address in vigil.toml
= unicast_peer: the other nodes' addresses in vigil.toml
= track_script track_process: a clone of ocf:vigil:Check and a location rule
= track_interface: a clone of ocf:vigil:Check and a location rule
= notify_master notify_backup notify_fault notify notify_stop: a clone of ocf:vigil:Notify
= smtp_alert: the alert agent `mail`
= preempt_delay: resource-stickiness, and an ocf:vigil:Check with `delay` on the node that would win
= track_file: a clone of ocf:vigil:TrackFile and location rules
! track_bfd: let a clone of ocf:heartbeat:ping watch the neighbour, and use its node attribute in a location rule
! track_src_ip: an address of the node's own that disappears moves nothing here
= use_vmac use_vmac_addr: `vmac` of the addresses, and a clone of ocf:vigil:VirtualMAC
. virtual_router_id authentication version mcast_dst_ip v3_checksum_as_v2: only `crm takeover keepalived` uses it, while it speaks VRRP
! auth_hmac: Vigil's nodes have keys of their own, and do not sign VRRP; remove it before `crm takeover keepalived` (crm help guide/keepalived)
. no_virtual_ipaddress: an instance without addresses is translated without this line, too
! use_ipvlan: the address is on the interface itself; clients learn its new place by ARP
= virtual_routes virtual_rules: `routes` and `rules` of ocf:vigil:Addresses
= garp_master_refresh garp_master_refresh_repeat: `refresh` and `refresh_count` of ocf:vigil:Addresses
! vrf: the address is on the interface `nic`, which may belong to a VRF
! notify_master_rx_lower_pri: two owners of an address are not possible while nodes see each other
! no_accept: filter packets to the address by nftables
! promote_secondaries: set it on each node: sysctl net.ipv4.conf.INTERFACE.promote_secondaries=1
. vmac_xmit_base native_ipv6 accept check_unicast_src unicast_ttl unicast_fault_no_peer old_unicast_checksum
    lower_prio_no_advert higher_prio_send_advert skip_check_adv_addr strict_mode debug kernel_rx_buf_size linkbeat_use_polling
    timer_expired_backup notify_priority_changes lvs_sync_daemon_interface: Vigil's nodes have a protocol of their own
. garp_master_delay garp_master_repeat garp_lower_prio_delay garp_lower_prio_repeat
    garp_extra_if: IPaddr announces an address by itself (announce_count, announce_interval_ms)

[authentication]
. auth_type auth_pass: Vigil's nodes have keys of their own

[auth_hmac]
. key active_key anti_replay time_window mode: Vigil's nodes have keys of their own

[address]
= dev label brd: `nic`, `iflabel` and `broadcast` of IPaddr. The link of `dev` is watched
= no_track: the link of `dev` is not watched
= peer scope home mngtmpaddr noprefixroute autojoin: the same option in ocf:vigil:Addresses
= preferred_lft: `preferred_lft`. As in keepalived, it is 0 for an IPv6 address of length 128
= use_vmac: `vmac` of IPaddr
! track_group: an address of the node's own that disappears moves nothing here
. -nodad: addresses are usable at once, and the cluster reports another holder

[virtual_server]
= real_server: `real_servers` of ocf:vigil:Director
= lb_algo lvs_sched: `scheduler`
= lb_kind lvs_method: `method`
= protocol: `protocol`
= persistence_timeout: `persistence`
= sorry_server: `sorry_server`
= delay_loop: `check_interval`
= virtualhost: `check_host`
= connect_timeout retry delay_before_retry: the same of all its checks
= quorum quorum_up quorum_down hysteresis: see the notes
! flag-1 flag-2 flag-3 sh-port sh-fallback mh-port mh-fallback ops: a flag of the scheduler that ocf:vigil:Director does not set
! persistence_engine persistence_granularity: persistence is by the client's address
! sorry_server_inhibit sorry_server_lvs_method: the sorry server is reached like the others
! ip_family: list the addresses in `virtual` of ocf:vigil:Director
! inhibit_on_failure: here the connections to a failed server end; they would not have ended
! smtp_alert: `notify` of ocf:vigil:Director can send a mail when a server changes
! omega: `notify` of ocf:vigil:Director does not run when the director stops
. alpha: a server gets connections only after its first good check
. ha_suspend: every node checks the servers, so that no client waits after the address has moved
. warmup snmp_name: checks begin at once, and metrics have names of their own
. nat_mask: IPVS needs no mask

[virtual_server_group]
! fwmark: list the addresses in `virtual` of ocf:vigil:Director

[real_server]
= weight: the server's weight
= HTTP_GET SSL_GET TCP_CHECK SMTP_CHECK MISC_CHECK DNS_CHECK UDP_CHECK PING_CHECK: the check of the server
= virtualhost: `check_host`
= connect_timeout retry delay_before_retry: the same of all its checks
= notify_up notify_down: `notify` of ocf:vigil:Director
! FILE_CHECK BFD_CHECK: use check=script with a command that reads it; without it this server is not checked
! lvs_method: all servers of a director are reached in one way
! uthreshold lthreshold: the number of connections to a server is not limited; let the server limit it
! inhibit_on_failure: here the connections to a failed server end; they would not have ended
! smtp_alert: `notify` of ocf:vigil:Director can send a mail when a server changes
! delay_loop: `check_interval` holds for all servers of a director
. alpha: a server gets connections only after its first good check
. warmup snmp_name: checks begin at once, and metrics have names of their own

[HTTP_GET, SSL_GET, TCP_CHECK, SMTP_CHECK, MISC_CHECK, DNS_CHECK, UDP_CHECK, PING_CHECK]
= connect_port: `check_port`
= connect_timeout: `check_timeout`
= retry nb_get_retry: `check_retries`
= delay_before_retry: `check_retry_delay`
! connect_ip: the check goes to the server itself; for another address use check=script
! bindto bind_if bind_port fwmark: the check leaves by the node's own address; for another one use check=script
! delay_loop: `check_interval` holds for all servers of a director
. alpha: a server gets connections only after its first good check
. warmup log_all_failures: checks begin at once, and the event log has every change

[HTTP_GET, SSL_GET]
= url: `check_path` and its like
= virtualhost: `check_host`
. http_protocol fast_recovery enable_sni: the check is an HTTP/1.1 request, with the server's name where TLS needs it
! sni_name: the check does not send this name in TLS; use check=script with curl
. tls_compliant: the way in which the check closes its connection does not change its result

[url]
= path: `check_path`
= status_code: `check_status`
= digest: `check_digest`
= virtualhost: `check_host`
= regex: `check_text`
. tls_compliant: the way in which the check closes its connection does not change its result
! regex_no_match regex_options regex_stack regex_min_offset regex_max_offset: `check_text` is a regular expression of Python that the answer has to have

[SMTP_CHECK]
= host: a check for each
. helo_name: the check greets with an address

[host]
= connect_port: `check_port`
! connect_ip: the check goes to the server itself; for another address use check=script
! bindto bind_if bind_port fwmark: the check leaves by the node's own address; for another one use check=script

[DNS_CHECK]
= name type: the question

[MISC_CHECK]
= misc_path: `check_script`
= misc_timeout: `check_timeout`
= misc_dynamic: `check_weight`
! user: the command runs as root; for another user write  runuser -u USER -- COMMAND

[UDP_CHECK]
! payload require_reply min_reply_length max_reply_length: use check=script with a command that asks the server

[PING_CHECK]

[FILE_CHECK]
! track_file dynamic weight: use check=script with a command that reads the file

[BFD_CHECK]
! name: use check=script with a command that reads the state of the neighbour
""",
)
