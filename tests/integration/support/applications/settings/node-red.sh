# The unit is that of Node-RED's installer for Linux. Version 4.0 has no update check, and that of npm is off.
NAME=${NAME:-node-red}
useradd --create-home "$NAME"
cat > "/etc/systemd/system/$NAME.service" <<END
[Service]
User=$NAME
WorkingDirectory=/home/$NAME
Environment=npm_config_update_notifier=false PORT=${PORT:-1880}
ExecStart=/usr/bin/env /usr/local/lib/node_modules/.bin/node-red
KillSignal=SIGINT
Restart=on-failure
[Install]
WantedBy=multi-user.target
END
