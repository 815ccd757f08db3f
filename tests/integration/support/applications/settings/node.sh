# Prepares a node for the packages. The other scripts set one application up, as on a single server.

# This shifts the ids of all later accounts.
[ "$(hostname)" = n1 ] || { adduser --quiet --system --group shift-system; useradd --system shift-down; useradd shift-people; }
useradd --create-home "$LOGIN"
echo "$LOGIN:$PASSWORD" | chpasswd

# No application starts before it has its settings, which turn its update checks off.
printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d
# The real ucf and the index of the man pages would take most of the installation's time.
printf '#!/bin/bash\n[[ $* = *--purge* || -e ${@: -1} ]] || cp "${@: -2}"\n' > /usr/bin/ucf
printf '#!/bin/sh\n' > /usr/bin/ucfr
chmod +x /usr/sbin/policy-rc.d /usr/bin/ucf /usr/bin/ucfr
rm -f /var/lib/man-db/auto-update
debconf-set-selections <<END
postfix postfix/main_mailer_type select Internet Site
postfix postfix/mailname string $DOMAIN
slapd slapd/domain string $DOMAIN
slapd slapd/password1 password $PASSWORD
slapd slapd/password2 password $PASSWORD
END
