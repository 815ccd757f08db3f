install -d -o "$LOGIN" /srv/share
printf '[share]\npath = /srv/share\nread only = no\n' >> /etc/samba/smb.conf
[ "$(hostname)" = n1 ] || exit 0
printf '%s\n' "$PASSWORD" "$PASSWORD" | smbpasswd -sa "$LOGIN"
