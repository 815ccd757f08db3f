rm /etc/unbound/unbound.conf.d/root-auto-trust-anchor-file.conf
cat > /etc/unbound/unbound.conf.d/site.conf <<END
server:
    interface: 0.0.0.0
    access-control: 10.0.0.0/8 allow
    local-zone: "." static
    local-zone: "$DOMAIN." redirect
    local-data: "$DOMAIN. A 192.0.2.1"
END
