"""The shapes of 35 published Compose projects, and what the preview has to say of each.

A shape has only the kinds of mounts, ports, devices and networks of its model, under other names. The expectations are
model-labelled. `image-volume` stands for a VOLUME of the model's image. For each model, the table has its services, its
volumes and outer folders with state, and the beginnings of the sentences about what cannot follow. `?` stands for an
anonymous volume.
"""

PG, CLOCK = "/var/lib/postgresql/data", "/etc/localtime:/etc/localtime:ro"
SOCKET = "/var/run/docker.sock:/var/run/docker.sock"
CHECK = {"test": ["CMD-SHELL", "true $${USER}"], "interval": "1s"}
HEALTHY_DB = {"db": {"condition": "service_healthy"}}
NETWORKS = {"front": {}, "back": {}, "inner": {"internal": True}, "proxy": {"external": True}}
VOLUMES = {"bound": {"driver": "local", "driver_opts": {"type": "none", "o": "bind", "device": "./out"}}}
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
        "models /srv/outer/photos ?",
        [],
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
        "home saved index ?",
        [],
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
        "keys own ?",
        ["app publishes the port 8080 only at 127.0.0.1"],
    ),
    "dockprom": (
        {
            "metrics": {"volumes": ["./in:/etc/metrics", "series:/metrics"], "image-volume": "/metrics"},
            "alerts": {"volumes": ["./out:/etc/alerts"], "image-volume": "/alerts"},
            "host": {"volumes": ["/proc:/host/proc:ro", "/sys:/host/sys:ro", "/:/rootfs:ro"]},
            "advisor": {"volumes": ["/var/run:/var/run:rw", "/var/lib/docker:/var/lib/docker:ro"]},
            "boards": {"volumes": ["boards:/var/lib/boards"]},
        },
        "series boards ?",
        [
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
        "sites logs rows ?",
        [],
    ),
    "docker-gitlab": (
        {
            "queue": {"volumes": ["/srv/outer/queue:/var/lib/queue:Z"], "image-volume": "/var/lib/queue"},
            "db": {"volumes": ["/srv/outer/rows:/var/lib/postgresql:Z"], "image-volume": "/run/postgresql"},
            "app": {"volumes": ["/srv/outer/git:/data:Z"], "image-volume": "/var/log/app", "environment": ["ROOT="]},
        },
        "/srv/outer/queue /srv/outer/rows /srv/outer/git ? ?",
        [],
    ),
    "linkwarden": (
        {
            "db": {
                "env_file": ".env",
                "volumes": [{"type": "bind", "source": "./rows", "target": PG}],
                "image-volume": PG,
            },
            "app": {
                "env_file": ".env",
                "environment": ["URL=db://a:${SECRET}@db"],
                "ports": ["3000:3000"],
                "volumes": ["./in:/data"],
            },
            "search": {"env_file": [".env"], "volumes": ["./out:/index"]},
        },
        "",
        [],
    ),
    "umami": (
        {
            "app": {"ports": ["3000:3000"], "depends_on": HEALTHY_DB, "healthcheck": CHECK},
            "db": {"volumes": [f"rows:{PG}"], "image-volume": PG, "healthcheck": CHECK},
        },
        "rows",
        [],
    ),
    "taiga": (
        {
            "db": {"volumes": [f"rows:{PG}"], "healthcheck": CHECK, "networks": ["back"]},
            "app": {"volumes": ["static:/static", "media:/media"], "depends_on": HEALTHY_DB, "networks": ["back"]},
            "queue": {"volumes": ["queue:/var/lib/queue"], "hostname": "queue", "environment": {"COOKIE": "${UNSET}"}},
            "gateway": {
                "volumes": ["./more.env:/etc/site.conf", "static:/static", "media:/media"],
                "ports": ["9000:80"],
            },
        },
        "rows static media queue",
        [],
    ),
    "graylog": (
        {
            "db": {
                "restart": "on-failure",
                "volumes": ["rows:/data/db", "settings:/data/configdb"],
                "ports": ["27017:27017"],
            },
            "index": {
                "ulimits": {"nofile": {"soft": 1024, "hard": 1024}},
                "volumes": ["index:/index"],
                "environment": {"A": "${SECRET:?set it}"},
            },
            "app": {
                "volumes": ["own:/data"],
                "ports": ["5140:5140/udp", "5140:5140/tcp"],
                "depends_on": ["db", "index"],
            },
        },
        "rows settings index own",
        [],
    ),
    "wger": (
        {
            "web": {
                "env_file": ["./more.env"],
                "volumes": ["static:/static"],
                "expose": [8000],
                "depends_on": HEALTHY_DB,
            },
            "proxy": {
                "volumes": ["./more.env:/etc/site.conf", "static:/static:ro", "media:/media:ro"],
                "ports": ["80:80"],
            },
            "db": {"image-volume": PG, "healthcheck": CHECK},
            "beat": {"volumes": ["beat:/home/app/beat/"], "env_file": ["./more.env"]},
        },
        "static media beat ?",
        [],
    ),
    "listmonk": (
        {
            "db": {
                "container_name": "list_db",
                "volumes": [{"type": "volume", "source": "rows", "target": PG}],
                "ports": ["9432:5432"],
            },
            "app": {
                "container_name": "list_app",
                "hostname": "list.example.com",
                "volumes": ["./more.env:/settings.toml"],
            },
            "demo": {"image-volume": PG},
        },
        "rows ?",
        [],
    ),
    "librechat": (
        {
            "api": {
                "user": "${UID}:${GID}",
                "extra_hosts": ["host.docker.internal:host-gateway"],
                "volumes": ["./.env:/app/.env", "./in:/images"],
            },
            "db": {"user": "${UID}:${GID}", "volumes": ["./rows:/data/db"], "image-volume": "/data/configdb"},
        },
        "?",
        [],
    ),
    "librenms": (
        {
            "db": {"volumes": ["./rows:/var/lib/mysql"], "environment": ["TZ=${TZ}"]},
            "cache": {"image-volume": "/data"},
            "app": {
                "cap_add": ["NET_RAW"],
                "volumes": ["./in:/data"],
                "env_file": ["./more.env"],
                "ports": [{"target": 8000, "published": 8000}],
            },
            "traps": {
                "healthcheck": {"disable": True},
                "volumes": ["./in:/data"],
                "ports": [{"target": 162, "published": 162, "protocol": "udp"}],
            },
        },
        "?",
        [],
    ),
    "bookwyrm": (
        {
            "proxy": {
                "volumes": ["./in:/etc/keys", "static:/app/static"],
                "logging": {"driver": "json-file", "options": {"max-size": "150m"}},
            },
            "renewer": {
                "command": ["sh", "-c", "sleep 1d & wait $${!}"],
                "volumes": ["./in:/etc/keys"],
                "image-volume": "/var/lib/keys",
            },
            "web": {"build": ".", "env_file": ".env", "volumes": [".:/app", "static:/app/static", "media:/app/images"]},
            "tools": {"profiles": ["tools"], "volumes": ["/app/tools/", ".:/app"]},
        },
        "static media ?",
        [],
    ),
    "tubearchivist": (
        {
            "app": {"volumes": ["/srv/outer/video:/video", "/srv/outer/cache:/cache"], "ports": ["8100:8000"]},
            "index": {"volumes": ["/srv/outer/index:/index"], "expose": ["9200"]},
        },
        "/srv/outer/video /srv/outer/cache /srv/outer/index",
        [],
    ),
    "tandoor": (
        {
            "db": {"volumes": [f"./rows:{PG}"], "env_file": ["./.env"]},
            "web": {"volumes": ["static:/static", "bound:/media", "conf:/conf"], "env_file": ["./.env"]},
            "proxy": {
                "volumes": ["conf:/conf:ro", "bound:/media"],
                "labels": ["rule=Host(`a.example`)"],
                "networks": ["default", "proxy"],
            },
        },
        "static conf",
        [],
    ),
    "openproject": (
        {
            "db": {"volumes": [f"${{UNSET:-rows}}:{PG}"], "stop_grace_period": "3s", "networks": ["back"]},
            "web": {
                "volumes": ["${UNSET:-assets}:/assets"],
                "environment": {"A": "${UNSET:-wss://${ELSEWHERE}/a}"},
                "depends_on": ["db", "seeder"],
            },
            "seeder": {"command": "true", "restart": "on-failure", "volumes": ["assets:/assets"]},
            "healer": {"volumes": [SOCKET]},
        },
        "rows assets",
        ["healer has the engine's socket"],
    ),
    "redash": (
        {
            "server": {"env_file": "/srv/site/more.env", "environment": {"WORKERS": 4}, "ports": ["5000:5000"]},
            "queue": {"image-volume": "/data"},
            "db": {"env_file": "/srv/site/more.env", "volumes": ["/srv/site/rows:/var/lib/postgresql"]},
            "proxy": {"links": ["server:app"], "ports": ["80:80"]},
        },
        "?",
        [],
    ),
    "misskey": (
        {
            "tunnel": {"environment": ["SECRET"], "networks": ["front"]},
            "web": {
                "build": ".",
                "links": ["db"],
                "volumes": ["./out:/files", "./in:/settings:ro"],
                "networks": ["inner", "front"],
            },
            "db": {"volumes": [f"./rows:{PG}"], "env_file": ["more.env"], "networks": ["inner"]},
        },
        "",
        [],
    ),
    "docker-compose-nas": (
        {
            "proxy": {
                "volumes": ["${UNSET:-.}/in:/keys", f"{SOCKET}:ro"],
                "extra_hosts": ["host.docker.internal:172.17.0.1"],
            },
            "series": {"volumes": ["${ELSEWHERE}:/data"], "labels": ["rule=(^.*\\/a$$)", "replacement=$$1/"]},
            "loader": {
                "volumes": ["${ELSEWHERE}/photos:/data"],
                "network_mode": "service:tunnel",
                "env_file": "more.env",
            },
            "tunnel": {"cap_add": ["NET_ADMIN"], "volumes": ["./out:/own"]},
            "music": {"profiles": ["music"], "volumes": ["/srv/music:/data"]},
        },
        "/srv/outer",
        ["proxy has the engine's socket"],
    ),
}
