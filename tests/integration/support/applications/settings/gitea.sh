adduser --quiet --system --group --shell /bin/bash --home /home/git git
install -d -o git -g git /var/lib/gitea /etc/gitea
cat > /etc/systemd/system/gitea.service <<END
[Service]
User=git
WorkingDirectory=/var/lib/gitea
Environment=GITEA_WORK_DIR=/var/lib/gitea
ExecStart=/usr/local/bin/gitea web --config /etc/gitea/app.ini
Restart=always
[Install]
WantedBy=multi-user.target
END
install -o git -m 600 /dev/stdin /etc/gitea/app.ini <<END
WORK_PATH = /var/lib/gitea
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[server]
OFFLINE_MODE = true
DISABLE_SSH = true
[repository]
ENABLE_PUSH_CREATE_USER = true
[cron.update_checker]
ENABLED = false
END
[ "$(hostname)" = n1 ] || exit 0
cd /var/lib/gitea
gitea() { runuser -u git -- /usr/local/bin/gitea --config /etc/gitea/app.ini "$@"; }
gitea migrate > /dev/null
gitea admin user create --username "$LOGIN" --password "$PASSWORD" --email "$LOGIN@$DOMAIN" --must-change-password=false
systemctl start gitea
curl -fs --noproxy '*' --retry 200 --retry-delay 1 --retry-connrefused -o /dev/null http://localhost:3000/api/healthz
