"""Keywords of cluster.conf(5) for CMAN 2 and 3, with those of qdisk(5), fenced(8) and rgmanager's resources.

A block is an element. `*` as a keyword stands for any name, since parameters of fence agents are passed on unchanged.
"""

from typing import Final

from crm.workflows.migration.importing.keywords import Table, table

CMAN: Final[Table] = table(
    "cluster.conf",
    "cluster.conf(5)",
    """
= cluster: the cluster

[cluster]
= name: the cluster's name
= cman totem quorumd clusternodes fencedevices rm: see these elements
! fence_xvmd: start fence_virtd on the hosts of virtual machines
! dlm gfs_controld group: DLM and GFS2 need corosync itself: let Vigil run on top of corosync (crm help guide/migration#keep-corosync)
! uidgid: api.group of vigil.toml says who may use the cluster's commands
! clvmd: shared volume groups need DLM: let Vigil run on top of corosync (crm help guide/migration#keep-corosync), or use LVM-activate with system_id
. config_version alias: Vigil counts versions itself
. fence_daemon logging: a node is fenced as soon as it is lost; the journal has the log

[cman]
= two_node: quorum.two_node
= expected_votes: the nodes' votes
= multicast: a link's group
= transport broadcast: the mode of the links
. disable_openais upgrading disallowed quorum_dev_poll shutdown_timeout ccsd_poll debug_mask port cluster_id hash_cluster_id keyfile nodename: Vigil's nodes have a protocol of their own

[multicast]
= addr: the group of the link
! interface: the interface of the link

[totem]
= token: timers.deadtime_ms
= secauth: cluster.encryption
! interface: give the addresses of a second network:  --node NAME=ADDRESS,ADDRESS
. *: it follows from timers.deadtime_ms

[quorumd]
= device label votes min_score master_wins heuristic: the quorum disk
. interval tko tko_up master_wait upgrade_wait max_error_cycles io_timeout: they follow from timers.deadtime_ms
. log_level log_facility status_file use_uptime scheduler priority cman_label paranoid: it is about qdiskd's own process
! reboot stop_cman allow_kill: watchdog.on_disk_loss of vigil.toml says what happens when the disk is lost

[heuristic]
= program score interval tko: a heuristic of the quorum disk

[clusternodes]
= clusternode: a node

[clusternode]
= name nodeid votes: the same of a node
= altname: an address on a second link
= fence: fence devices for the node
! unfence: devices with `provides=unfencing` in their metadata unfence a node by themselves
! multicast interface: the interface of the link
. weight: it was for DLM

[altname]
= name: an address on a second link
. port mcast ttl: Vigil has ports of its own

[fence]
= method: a level of the fencing topology

[unfence]
= device: see unfence

[method]
= device: a fence device
. name: levels have numbers

[device]
= *: the parameters of the fence agent

[fencedevices]
= fencedevice: a fence device

[fencedevice]
= *: the parameters of the fence agent

[rm]
= failoverdomains resources service vm: see these elements
= group: the same as service
. log_level log_facility status_child_max status_poll_interval transition_throttling central_processing: it is about rgmanager's own process
! events: use alerts (crm help guide/alerts)
! disabled: rgmanager did nothing; nothing starts here before you load the statements

[failoverdomains]
= failoverdomain: location preferences

[failoverdomain]
= name ordered restricted nofailback failoverdomainnode: location preferences and resource-stickiness

[failoverdomainnode]
= name priority: the score of the preference

[service]
= name ref domain autostart recovery max_restarts restart_expire_time: the group and its options
! exclusive: use a colocation with -inf to the other groups
! depend depend_mode: use an order constraint
! priority: use the option `priority`, which says who is stopped first where nodes are short
! nfslock nfs_client_cache: use ocf:heartbeat:nfsnotify in the group
. hardrecovery: a node on which a stop fails is fenced
. service_name __independent_subtree __enforce_timeouts __max_restarts __restart_expire_time __max_failures __failure_expire_time: operations have time-outs and results of their own

[vm]
= name ref domain autostart recovery max_restarts restart_expire_time migrate xmlfile path hypervisor_uri: ocf:heartbeat:VirtualDomain
! exclusive: use a colocation with -inf to the other groups
! depend depend_mode: use an order constraint
! migration_mapping migration_uri: set migration_network_suffix or migrateport of VirtualDomain
! snapshot: set `snapshot` of VirtualDomain
. use_virsh hypervisor hardrecovery status_program tunnelled no_kill __independent_subtree __enforce_timeouts __max_failures __failure_expire_time: see  crm ra info ocf:heartbeat:VirtualDomain

[action]
= name interval timeout: an operation of the resource around it
. depth: a monitor of an agent looks at everything

[ip]
= address name ref prefer_interface: ocf:heartbeat:IPaddr2; with an interface ocf:vigil:IPaddr
. family: the address says it
= monitor_link: a clone of ocf:heartbeat:ethmonitor, where the interface is known
. sleeptime disable_rdisc nfslock: see  crm ra info ocf:heartbeat:IPaddr2

[fs, clusterfs, netfs, bind-mount]
= name ref device mountpoint fstype options host export source: ocf:heartbeat:Filesystem
! force_fsck: check the file system before you load the statements
. self_fence: a node on which a stop fails is fenced
= force_unmount: `force_unmount` of Filesystem, which is true unless given
. fsid quick_status use_findmnt nfslock nfsrestart active_monitor no_unmount: Filesystem ends processes that use it, and looks at the mount itself

[lvm]
= name ref vg_name lv_name: ocf:heartbeat:LVM-activate
. self_fence: a node on which a stop fails is fenced
. nfslock: it was for NFS

[script]
= name ref file: an init script
. service_name: the group's name

[nfsexport]
= name ref: it only holds its clients
. device path fsid nfslock: see nfsclient

[nfsclient]
= name ref target options path: ocf:heartbeat:exportfs
. fsid nfslock service_name svcname use_cache allow_recover: the file system around it says it

[nfsserver]
= name ref nfspath: ocf:heartbeat:nfsserver
! path: an export is an ocf:heartbeat:exportfs
! statdport: set nfsd_args and the ports in /etc/nfs.conf

[apache]
= name ref server_root config_file httpd: ocf:heartbeat:apache
! httpd_options: set `options` of ocf:heartbeat:apache
. shutdown_wait service_name: the time-out of the operation `stop`

[mysql]
= name ref config_file: ocf:heartbeat:mysql
! mysqld_options listen_address startup_wait: set `additional_parameters` of ocf:heartbeat:mysql
. shutdown_wait service_name: the time-out of the operation `stop`

[postgres-8]
= name ref config_file postmaster_user: ocf:heartbeat:pgsql
! postmaster_options startup_wait: set `start_opt` of ocf:heartbeat:pgsql
. shutdown_wait service_name: the time-out of the operation `stop`

[oracledb, orainstance]
= name ref home user: ocf:heartbeat:oracle
! listener_name: set `listener` of an ocf:heartbeat:oralsnr
! type vhost: set it by the agent's own parameter:  crm ra info ocf:heartbeat:oracle

[oralistener]
= name ref home user tns_admin: ocf:heartbeat:oralsnr

[SAPInstance]
= InstanceName name ref DIR_EXECUTABLE DIR_PROFILE START_PROFILE START_WAITTIME AUTOMATIC_RECOVER PRE_START_USEREXIT POST_START_USEREXIT
    PRE_STOP_USEREXIT POST_STOP_USEREXIT: the same of ocf:heartbeat:SAPInstance

[SAPDatabase]
= SID name ref DIR_EXECUTABLE DBTYPE DBJ2EE_ONLY DB_JARS DIR_BOOTSTRAP DIR_SECSTORE JAVA_HOME NETSERVICENAME STRICT_MONITORING AUTOMATIC_RECOVER
    PRE_START_USEREXIT POST_START_USEREXIT PRE_STOP_USEREXIT POST_STOP_USEREXIT: the same of ocf:heartbeat:SAPDatabase

[drbd]
= name ref resource: heartbeat:drbddisk

[ip, fs, clusterfs, netfs, bind-mount, lvm, script, nfsexport, nfsclient, nfsserver, apache, mysql, postgres-8, tomcat-5, tomcat-6, named, samba, smb,
    openldap, oracledb, orainstance, oralistener, SAPInstance, SAPDatabase, ASEHAagent, drbd, condor]
! __independent_subtree: a failed member of a group restarts with those after it; with the meta attribute critical=false it does not stop the others
! __max_restarts __restart_expire_time __max_failures __failure_expire_time: set the meta attributes migration-threshold, failure-timeout and
    failure-expiry=each
. __enforce_timeouts: operations have time-outs

[tomcat-5, tomcat-6, named, samba, smb, openldap, ASEHAagent, condor]
= name ref: the agent of this kind
! *: set it by the agent's own parameter:  crm ra info AGENT
""",
)
