# Makes a node a server of its own, whose only source of packages is the lab's.
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/{20packagekit,50appstream} /var/lib/apt/lists/*_*
echo "deb [trusted=yes] file:$VIGIL_LAB_SHARED/source ./" > /etc/apt/sources.list
printf 'APT::Sandbox::User "root";\n' > /etc/apt/apt.conf.d/lab
# As on a real server, a package starts its service.
rm -f /usr/sbin/policy-rc.d

# The real ucf and the index of the man pages would take most of an installation's time.
printf '#!/bin/bash\n[[ $* = *--purge* || -e ${@: -1} ]] || cp "${@: -2}"\n' > /usr/bin/ucf
printf '#!/bin/sh\n' > /usr/bin/ucfr
chmod +x /usr/bin/ucf /usr/bin/ucfr
rm -f /var/lib/man-db/auto-update

# The first free ids of n1 are taken on n2.
[ "$(hostname)" = n1 ] || { adduser --quiet --system --group shift-system; useradd --system shift-down; useradd shift-people; }
sync -f /etc
