# Builds a small package in the lab's source. Its script starts the service, as those of Debian do.
top=$(mktemp -d)
chmod 755 "$top"
install -D /dev/stdin "$top/usr/bin/ticker" <<END
#!/bin/sh
# Release $VERSION
echo "\$word" > /var/lib/ticker/word
exec /usr/bin/python3 -m http.server -d /var/lib/ticker 8000
END
install -Dm 644 /dev/stdin "$top/etc/ticker/ticker.conf" <<< word=shipped
install -Dm 644 /dev/stdin "$top/lib/systemd/system/ticker.service" <<END
[Service]
User=ticker
EnvironmentFile=/etc/ticker/ticker.conf
ExecStartPre=+/bin/touch /var/log/ticker-started
ExecStart=/usr/bin/ticker
StateDirectory=ticker
[Install]
WantedBy=multi-user.target
END
install -Dm 644 /dev/stdin "$top/DEBIAN/conffiles" <<< /etc/ticker/ticker.conf
printf 'Package: ticker\nVersion: %s\nArchitecture: all\nMaintainer: Lab\nDescription: ticks\n' "$VERSION" > "$top/DEBIAN/control"
install /dev/stdin "$top/DEBIAN/postinst" <<'END'
#!/bin/sh -e
adduser --quiet --system --group ticker
deb-systemd-helper enable ticker.service
systemctl daemon-reload || true
deb-systemd-invoke restart ticker.service || true
systemctl start ticker.service || true
while [ -e /run/ticker-waits ]; do touch /run/ticker-is-waiting; sleep 0.2; done
END
dpkg-deb --build "$top" "$VIGIL_LAB_SHARED/source/ticker_${VERSION}_all.deb" > /dev/null
