cat > /etc/powerdns/pdns.conf <<END
launch=gsqlite3
gsqlite3-database=/var/lib/powerdns/pdns.sqlite3
api=yes
api-key=$PASSWORD
webserver-address=0.0.0.0
webserver-allow-from=10.0.0.0/8
security-poll-suffix=
END
[ "$(hostname)" = n1 ] || exit 0
sqlite3 /var/lib/powerdns/pdns.sqlite3 < /usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql
pdnsutil create-zone "$DOMAIN" "ns.$DOMAIN"
chown -R pdns: /var/lib/powerdns
