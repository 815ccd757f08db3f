"""The shapes of twenty published Compose projects, and what the preview has to say of each.

A shape has only the kinds of mounts, ports, devices and networks of its model, under other names. The expectations are
model-labelled. `image-volume` stands for a VOLUME of the model's image. For each model, the table has its services, its
volumes and outer folders with state, and the beginnings of the sentences about what cannot follow.
"""

PG, CLOCK = "/var/lib/postgresql/data", "/etc/localtime:/etc/localtime:ro"
SOCKET = "/var/run/docker.sock:/var/run/docker.sock"
SHAPES = {
    "paperless-ngx": (
        {
            "queue": {"volumes": ["queue:/data"], "image-volume": "/data"},
            "db": {"volumes": [f"rows:{PG}"], "image-volume": PG},
            "web": {"volumes": ["index:/index", "media:/media", "./out:/out", "./in:/in"], "env_file": "more.env"},
        },
        "queue rows index media",
        [],
    ),
    "immich": (
        {
            "server": {
                "volumes": ["${ELSEWHERE}/photos:/data", CLOCK],
                "env_file": [".env"],
                "container_name": "photos",
            },
            "learning": {"volumes": ["models:/cache"]},
            "cache": {"image-volume": "/data"},
            "db": {"volumes": [f"./rows:{PG}"], "image-volume": PG, "environment": {"PASSWORD": "${SECRET}"}},
        },
        "models /srv/outer/photos",
        ["cache has an anonymous volume at /data"],
    ),
    "nextcloud": (
        {
            "db": {"volumes": [f"rows:{PG}"], "env_file": ["more.env"]},
            "app": {"volumes": ["site:/site"], "networks": ["front", "default"]},
            "proxy": {
                "build": "./in",
                "volumes": ["keys:/keys:ro", "conf.d:/conf", f"{SOCKET}:ro"],
                "ports": ["80:80"],
            },
            "renewer": {"volumes": ["keys:/keys", "conf.d:/conf", f"{SOCKET}:ro"], "networks": ["front"]},
        },
        "rows site keys conf.d",
        ["renewer has the engine's socket", "proxy has the engine's socket"],
    ),
    "mastodon": (
        {
            "db": {"volumes": [f"./rows:{PG}"], "image-volume": PG, "networks": ["back"]},
            "queue": {"volumes": ["./in:/data"], "image-volume": "/data", "networks": ["back"]},
            "web": {"volumes": ["./out:/public"], "ports": ["127.0.0.1:3000:3000"], "env_file": "more.env"},
            "jobs": {"volumes": ["./out:/public"], "networks": ["front", "back"]},
        },
        "",
        ["web publishes the port 3000 only at 127.0.0.1"],
    ),
    "netbox": (
        {
            "app": {"build": ".", "volumes": ["./in:/settings:ro", "static:/static", "reports:/reports:ro"]},
            "proxy": {"volumes": ["static:/static:ro"], "ports": [8080]},
            "db": {"volumes": [f"rows:{PG}"], "env_file": "more.env"},
        },
        "static reports rows",
        ["proxy lets Docker choose the port for 8080"],
    ),
    "zammad": (
        {
            "backup": {"volumes": ["home:/home/app", "saved:/saved"], "links": ["db"]},
            "search": {"volumes": ["index:/index"]},
            "db": {"image-volume": PG},
            "app": {"volumes": ["home:/home/app"], "links": ["db", "search"]},
        },
        "home saved index",
        [f"db has an anonymous volume at {PG}"],
    ),
    "docker-mailserver": (
        {"mail": {"volumes": ["./in/:/var/mail/", "./out/:/tmp/settings/", CLOCK], "ports": ["25:25"]}},
        "",
        [],
    ),
    "authentik": (
        {
            "db": {"volumes": [f"rows:{PG}"], "environment": {"PASSWORD": "${SECRET:?missing}"}},
            "server": {"volumes": ["./in:/media"], "ports": ["${PORT:-9000}:9000"], "env_file": [".env"]},
            "worker": {"volumes": [SOCKET, "./in:/media", "./out:/keys"], "user": "0"},
        },
        "rows",
        ["worker has the engine's socket"],
    ),
    "n8n": (
        {
            "db": {"volumes": [f"rows:{PG}", "./more.env:/first.sh"], "environment": ["SECRET", "UNSET"]},
            "app": {"volumes": ["home:/home/app/.app"], "ports": ["5678:5678"], "links": ["db"]},
        },
        "rows home",
        [],
    ),
    "frigate": (
        {
            "recorder": {
                "privileged": True,
                "devices": ["/dev/zero:/dev/bus/usb"],
                "volumes": [CLOCK, "${ELSEWHERE}/photos:/media", {"type": "tmpfs", "target": "/tmp/cache"}],
                "ports": ["8555:8555/tcp", "8555:8555/udp"],
            }
        },
        "/srv/outer/photos",
        ["recorder has the device /dev/zero", "recorder is privileged"],
    ),
    "mailcow": (
        {
            "db": {
                "volumes": ["rows:/var/lib/mysql/", "socket:/var/run/mysqld/", "./in/:/etc/mysql/conf.d/:ro,Z"],
                "image-volume": "/var/lib/mysql",
                "ports": ["${UNSET:-127.0.0.1:13306}:3306"],
            },
            "mail": {
                "volumes": ["mail:/var/vmail", "socket:/var/run/mysqld/", "./more.env:/etc/rules:z"],
                "environment": ["NAME=${COMPOSE_PROJECT_NAME:-mail}", "PASS=${SECRET}", "EMPTY=${UNSET:-}"],
                "tty": True,
            },
            "web": {"volumes": ["./out:/web:ro,z"], "ports": ["${UNSET:-}:443:443"]},
            "filter": {"privileged": True, "network_mode": "host", "volumes": ["/lib/modules:/lib/modules:ro"]},
            "api": {"volumes": [f"{SOCKET}:ro"]},
        },
        "rows socket mail",
        [
            "db publishes the port 13306 only at 127.0.0.1",
            "filter is privileged",
            "filter reads /lib/modules",
            "api has the engine's socket",
        ],
    ),
    "plausible": (
        {
            "mail": {},
            "db": {"volumes": [f"rows:{PG}"], "image-volume": PG},
            "events": {"volumes": ["events:/var/lib/events"], "image-volume": "/var/lib/events"},
            "app": {"links": ["db", "events", "mail"], "ports": ["${PORT:-8000}:8000"]},
        },
        "rows events",
        [],
    ),
    "mattermost": (
        {
            "db": {
                "read_only": True,
                "tmpfs": ["/tmp", "/var/run/postgresql"],
                "volumes": [f"${{UNSET:-./volumes/db}}:{PG}"],
                "image-volume": PG,
                "environment": ["TZ", "SECRET"],
            },
            "app": {
                "restart": "${UNSET:-unless-stopped}",
                "volumes": ["./volumes/app/data:/app/data:rw", "./volumes/app/client/plugins:/app/client/plugins:rw"],
                "image-volume": "/app/data",
            },
        },
        "",
        [],
    ),
    "searxng": (
        {
            "proxy": {"network_mode": "host", "volumes": ["./more.env:/etc/proxy:ro", "keys:/data:rw", "own:/config"]},
            "cache": {"tmpfs": ["/var/lib/cache"], "image-volume": "/data", "container_name": "cache"},
            "app": {"ports": ["127.0.0.1:8080:8080"], "volumes": ["./in:/etc/app:rw"]},
        },
        "keys own",
        ["cache has an anonymous volume at /data", "app publishes the port 8080 only at 127.0.0.1"],
    ),
    "dockprom": (
        {
            "metrics": {"volumes": ["./in:/etc/metrics", "series:/metrics"], "image-volume": "/metrics"},
            "alerts": {"volumes": ["./out:/etc/alerts"], "image-volume": "/alerts"},
            "host": {"volumes": ["/proc:/host/proc:ro", "/sys:/host/sys:ro", "/:/rootfs:ro"]},
            "advisor": {"volumes": ["/var/run:/var/run:rw", "/var/lib/docker:/var/lib/docker:ro"]},
            "boards": {"volumes": ["boards:/var/lib/boards"]},
        },
        "series boards",
        [
            "alerts has an anonymous volume at /alerts",
            *(f"host reads {each}," for each in ("/proc", "/sys", "/")),
            "advisor reads /var/lib/docker,",
            "advisor has the engine's socket",
        ],
    ),
    "docker-elk": (
        {
            "search": {
                "build": "./in",
                "volumes": [
                    {"type": "bind", "source": "./more.env", "target": "/settings.yml", "read_only": True},
                    {"type": "volume", "source": "index", "target": "/data"},
                ],
                "environment": {"discovery.type": "single-node"},
            },
            "reader": {
                "volumes": [{"type": "bind", "source": "/srv/outer/photos/", "target": "/logs/"}],
                "ports": ["5001:5001/tcp", "5001:5001/udp"],
            },
        },
        "index /srv/outer/photos",
        [],
    ),
    "wg-easy": (
        {
            "tunnel": {
                "volumes": [".:/etc/tunnel"],
                "ports": ["51820:51820/udp", "51821:51821/tcp"],
                "cap_add": ["NET_ADMIN"],
                "sysctls": ["net.ipv4.ip_forward=1"],
            }
        },
        "",
        [],
    ),
    "nextcloud-aio": (
        {"master": {"volumes": ["own:/settings", f"{SOCKET}:ro"], "network_mode": "bridge", "ports": ["80:80"]}},
        "own",
        ["master has the engine's socket"],
    ),
    "erpnext": (
        {
            "app": {
                "volumes": ["sites:/sites", "logs:/logs"],
                "deploy": {"restart_policy": {"condition": "on-failure"}},
            },
            "setup": {
                "volumes": ["sites:/sites"],
                "command": "sleep 0",
                "deploy": {"restart_policy": {"condition": "none"}},
            },
            "db": {"volumes": ["rows:/var/lib/mysql"], "image-volume": "/var/lib/mysql", "environment": {"WAIT": 120}},
            "cache": {"image-volume": "/data"},
        },
        "sites logs rows",
        ["cache has an anonymous volume at /data"],
    ),
    "docker-gitlab": (
        {
            "queue": {"volumes": ["/srv/outer/queue:/var/lib/queue:Z"], "image-volume": "/var/lib/queue"},
            "db": {"volumes": ["/srv/outer/rows:/var/lib/postgresql:Z"], "image-volume": "/run/postgresql"},
            "app": {"volumes": ["/srv/outer/git:/data:Z"], "image-volume": "/var/log/app", "environment": ["ROOT="]},
        },
        "/srv/outer/queue /srv/outer/rows /srv/outer/git",
        ["db has an anonymous volume at /run/postgresql", "app has an anonymous volume at /var/log/app"],
    ),
}
