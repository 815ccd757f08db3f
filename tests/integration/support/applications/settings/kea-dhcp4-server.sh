# The cleanup of the lease file is a process of its own. It usually runs once an hour.
cat > /etc/kea/kea-dhcp4.conf <<END
{"Dhcp4": {
    "interfaces-config": {"interfaces": ["eth0"]},
    "control-socket": {"socket-type": "unix", "socket-name": "/run/kea/kea4-ctrl-socket"},
    "lease-database": {"type": "memfile", "lfc-interval": 60},
    "subnet4": [{"id": 1, "subnet": "198.19.0.0/16", "interface": "eth0", "pools": [{"pool": "198.19.1.1-198.19.9.250"}]}],
    "loggers": [{"name": "kea-dhcp4", "severity": "INFO", "output_options": [{"output": "/var/log/kea/kea-dhcp4.log"}]}]
}}
END
