"""The wizards for replicated databases. `{folder}`, `{port}`, `{count}` and the like come from the inspection."""

from typing import Final

_COMMON: Final = """
%% ip 192.0.2.101: the address for clients, which moves with the primary
%% servers? "n1 n2": the nodes that get a copy; else all
%% primary? n1: the node whose data are used; else the one that has any
%% listen? "198.51.100.1 198.51.100.2": further addresses of the servers at which clients connect, or * for all
"""
_ADDRESS: Final = """
clone {id}-copies {id} meta promotable=true notify=true @service@ [[clone-max={count}]]
primitive {id}-ip ocf:vigil:IPaddr params ip={ip} meta @retry@ op monitor interval=10s timeout=20s
colocation {id}-ip-with-primary inf: {id}-ip {id}-copies:Promoted
order {id}-promoted-first Mandatory: {id}-copies:promote {id}-ip:start
"""
# The address stops after a demotion. That ordering is optional, because Pacemaker would block
# the stop in every plan that has no demotion.
_WITH_KEEPER: Final = """\
  op start timeout=60s op stop timeout=120s op promote timeout=300s op demote timeout=120s \\
  op monitor interval=1s role=Promoted timeout=30s op monitor interval=2s role=Unpromoted timeout=30s
clone {id}-copies {id} meta promotable=true @service@ [[clone-max={count}]]
primitive {id}-ip ocf:vigil:IPaddr params ip={ip} meta @retry@ op monitor interval=10s timeout=20s
colocation {id}-ip-with-primary inf: {id}-ip {id}-copies:Promoted
order {id}-promoted-first Mandatory: {id}-copies:promote {id}-ip:start symmetrical=false
order {id}-demoted-first Optional: {id}-copies:demote {id}-ip:stop symmetrical=false
[[primitive {id}-read-ip ocf:vigil:IPaddr params ip={read_ip} meta resource-stickiness=1 @service@ \\
  op monitor interval=10s timeout=20s
location {id}-read-ip-with-copy {id}-read-ip \\
  rule -inf: replication-{id} ne entitled and replication-{id} ne witness and replication-{id} ne blocked \\
  rule 1000: master-{id} ne 1001]]
"""
RECIPES: Final = {
    "postgresql": "PostgreSQL with standbys and an address\n%% id=db: what the names begin with"
    + _COMMON
    + """%% replication=sync: sync; strict, which stops writes without a standby; or async
%% folder? /var/lib/postgresql/15/main: the data, if the nodes have several databases
%% read_ip? 192.0.2.103: an address for reading, on a standby if one is current
primitive {id} ocf:vigil:PostgreSQL \\
  params [[pgdata={folder}]] [[config={config}]] [[bindir={bindir}]] [[port={port}]] \\
    [[first_primary={primary}]] replication={replication} [[clients={network}]] replace_unused=true password=lrm:// \\
    [[listen={bound}]] tls=true \\
"""
    + _WITH_KEEPER,
    "mariadb": "MariaDB with standbys and an address\n%% id=db: what the names begin with"
    + _COMMON
    + """%% replication=sync: sync; or strict, which stops writes without a standby
%% folder? /srv/mysql: the data, if they are not where the server's options say
%% read_ip? 192.0.2.103: an address for reading, on a standby if one is current
%% certificate_names? "n1=db1.example.com n2=db2.example.com": the names in your certificates, if Vigil finds none
primitive {id} ocf:vigil:MariaDB \\
  params [[datadir={folder}]] [[port={port}]] [[first_primary={primary}]] replication={replication} password=lrm:// \\
    [[listen={bound}]] tls=true [[certificate_names={certificate_names}]] \\
"""
    + _WITH_KEEPER,
    "redis": "Redis with standbys and an address\n%% id=cache: what the names begin with"
    + _COMMON
    + """%% disposable? true: the data are only a cache, so a copy that is behind may serve
primitive {id} ocf:heartbeat:redis \\
  params [[config={config}]] [[bin={server}]] [[client_bin={cli}]] [[user={user}]] [[port={port}]] \\
    wait_last_known_master=true \\
  op start timeout=120s op stop timeout=120s op promote timeout=120s op demote timeout=120s op notify timeout=90s \\
  op monitor interval=10s role=Promoted timeout=60s op monitor interval=11s role=Unpromoted timeout=60s
primitive {id}-delay ocf:vigil:Replication params resource={id} service=redis password=lrm:// \\
    [[listen={bound}]] [[disposable={disposable}]] \\
  op monitor interval=10s timeout=20s
clone {id}-delays {id}-delay meta promotable=false @retry@ [[clone-max={count}]]
order {id}-repaired-first Optional: {id}-delays {id}-copies symmetrical=false"""
    + _ADDRESS,
}
STEPS: Final = {
    "postgresql": "Clients in the network of {ip} can log in by password.",
    "mariadb": "Each server gets the option file zz-vigil.cnf and two accounts.",
    "redis": "Each server gets the file vigil.conf. "
    "If its system account has expired, that date is removed. Clients need a password: "
    "that of requirepass, or a new one. To see it:  crm resource secret {id}-delay show password",
}
"""What the preparation changes on the servers."""
LISTENING: Final = (
    "Each server listens only on loopback, the cluster's links and {addresses}. "
    "For that, its node gets the kernel's setting ip_nonlocal_bind. The replication uses TLS."
)
LISTENING_EVERYWHERE: Final = "Each server listens on all its addresses. The replication uses TLS."
UNKNOWN_CLIENTS: Final = (
    "The network of the clients at {ip} is unknown, so none is admitted yet. "
    "To admit one:  crm resource param {id} set clients NETWORK"
)
"""The step of PostgreSQL for a provider's public address."""
