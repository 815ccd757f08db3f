postconf home_mailbox=Maildir/ "myhostname=mail.$DOMAIN" "mydestination=$DOMAIN" default_transport=error smtpd_peername_lookup=no
echo 'ssl = no' > /etc/dovecot/conf.d/10-ssl.conf
printf 'mail_location = maildir:~/Maildir\ndisable_plaintext_auth = no\n' > /etc/dovecot/local.conf
install -d -o "$LOGIN" -g "$LOGIN" "/srv/mail/$LOGIN"{,/Maildir{,/cur,/new,/tmp}}
usermod --home "/srv/mail/$LOGIN" "$LOGIN"
