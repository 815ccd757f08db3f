"""Keywords of ha.cf(5) and haresources for Heartbeat 3, with the directives of Heartbeat 1 and 2."""

from typing import Final

from crm.workflows.migration.importing.keywords import Table, table

HEARTBEAT: Final[Table] = table(
    "ha.cf",
    "ha.cf(5)",
    """
= node: a node of vigil.toml
= keepalive warntime deadtime initdead: timers of vigil.toml; without `deadtime` 30 s, as in Heartbeat
= bcast mcast ucast: a link of vigil.toml
= ping ping_group: the tie-breaker; with ipfail also a node attribute for each, and a location rule that prefers nodes that reach it
= deadping: how long a ping node may be silent
= auto_failback nice_failback: resource-stickiness
= watchdog: [watchdog] of vigil.toml
= crm pacemaker: the resources are in the CIB
= respawn: see the notes; ipfail becomes location rules
! mcast6 ucast6: give each node an IPv6 address: --node NAME=ADDRESS
! serial: add a link with mode = "serial" (crm help reference/links)
! stonith stonith_host: configure a fence device:  crm ra list stonith
! hbaping: Fibre Channel devices cannot be pinged; use another tie-breaker (crm help guide/quorum)
! autojoin: nodes are listed in vigil.toml;  crm cluster add  adds one while the cluster runs
! apiauth: api.group of vigil.toml says who may use the cluster's commands
! logfile: paths.log_file of vigil.toml, unless the journal is enough
! env: set it for vigild:  systemctl edit vigild
. debugfile debug logfacility use_logd conn_logd_time: the journal has the log; paths.log_level of vigil.toml is its level
. udpport baud hopfudge msgfmt compression compression_threshold traditional_compression hbgenmethod uuidfrom: Vigil's nodes have a protocol and a port of their own
. use_apphbd realtime rtprio coredumps crm_daemon_dir crmd_spawns_pengine: it is about Heartbeat's own processes
. memreserve quorum quorum_server cluster: Vigil keeps quorum itself (crm help guide/quorum)
""",
)

HARESOURCES: Final[Table] = table(
    "haresources",
    "haresources",
    """
= IPaddr IPaddr2 IPv6addr: ocf:heartbeat:IPaddr2; with an interface ocf:vigil:IPaddr
= AudibleAlarm Delay Filesystem ICP IPsrcaddr LVM LinuxSCSI MailTo Raid1 SendArp ServeRAID WinPopup Xinetd apache ldirectord portblock: the OCF agent of this name
! WAS db2 ids OCF: set the parameters that its agent wants:  crm ra info ocf:heartbeat:NAME
! drbddisk drbdupper: better is ocf:linbit:drbd as a promotable clone
! hto-mapfuncs: not a resource
""",
)
