# Debian's settings accept the client localhost, and write accounting records below /var/log.
grep -q testing123 /etc/freeradius/3.0/clients.conf
