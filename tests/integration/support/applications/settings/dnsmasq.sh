cat > /etc/dnsmasq.d/site.conf <<END
interface=eth0
no-resolv
no-ping
domain=$DOMAIN
local=/$DOMAIN/
dhcp-range=198.18.0.10,198.18.250.250,255.255.0.0,12h
dhcp-lease-max=50000
END
