"""Keywords of corosync.conf(5), votequorum(5) and corosync-qdevice(8) for corosync 1 to 3."""

from typing import Final

from crm.workflows.migration.importing.keywords import Table, table

COROSYNC: Final[Table] = table(
    "corosync.conf",
    "corosync.conf(5)",
    """
= totem nodelist quorum resources: see these sections
= service: Pacemaker as a plugin of corosync 1: its resources come with the CIB
! nozzle: Vigil has no network device of its own; use a VPN between the nodes
! uidgid: api.group of vigil.toml says who may use the cluster's commands
. logging logger_subsys system aisexec amf qb compatibility cmap: it is about corosync's own processes and log; paths.log_file and paths.log_level of vigil.toml

[service]
= name ver: see service
. *: it is about the start of Pacemaker

[totem]
= cluster_name: the cluster's name
= token token_coefficient: timers.deadtime_ms
= crypto_cipher secauth: cluster.encryption
= transport: the mode of the links
= interface: a link
! ip_version: write addresses in place of names
! heartbeat_failures_allowed max_network_delay: timers.deadtime_ms alone says when a node is lost
. version config_version cluster_uuid clear_node_high_bit vsftype nodeid: Vigil numbers nodes and configurations itself
. crypto_model crypto_hash keyfile key: Vigil signs every message;  crm cluster keygen  makes the key
. rrp_mode link_mode rrp_*: heartbeats take all links, and messages the best one
. netmtu knet_mtu knet_pmtud_interval knet_compression_model knet_compression_threshold knet_compression_level window_size max_messages threads
    block_unlisted_ips: Vigil's messages fit the network, and strangers' are dropped
. token_warning token_retransmit token_retransmits_before_loss_const hold join send_join consensus merge downcheck fail_recv_const seqno_unchanged_const
    miss_count_const cancel_token_hold_on_retransmit: it follows from timers.deadtime_ms

[interface]
= ringnumber linknumber: the number of the link
= mcastaddr broadcast ttl: the same of the link
= member: the nodes' addresses
= bindnetaddr: the addresses of the nodes in vigil.toml
= knet_link_priority: `priority` of the link, with link_mode passive
. mcastport: Vigil has a port of its own, so that both can run for a time
. knet_ping_interval knet_ping_timeout knet_ping_precision knet_pong_count knet_transport: all links are used at once, over UDP

[member]
= memberaddr: a node's address

[nodelist]
= node: a node

[node]
= ring*_addr name nodeid quorum_votes: the same of a node

[quorum]
= expected_votes two_node wait_for_all last_man_standing last_man_standing_window auto_tie_breaker auto_tie_breaker_node allow_downscale: the same of [quorum]
= device: the tie-breaker
! votes quorum_votes: give a node its votes in vigil.toml
. provider: Vigil keeps quorum itself
. expected_votes_tracking: Vigil keeps the votes that it has seen

[device]
= model net: an arbiter
= heuristics: heuristics of the arbiter
. votes timeout sync_timeout: they follow from the algorithm and from timers.deadtime_ms
! disk: see crm help guide/quorum#two-nodes-with-a-quorum-disk

[net]
= host: where vigil-arbiter runs
= algorithm: `algorithm`
= tie_breaker: `prefer`
. port tls connect_timeout force_ip_version keep_active_partition_tie_breaker: vigil-arbiter has a port of its own, and always TLS

[heuristics]
= mode interval timeout exec_*: a heuristic of the arbiter for each program
. sync_timeout: a program has one time-out, and no run of its own when nodes come or go

[resources]
= watchdog_device: watchdog.device
""",
)
