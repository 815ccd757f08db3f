# An application that no package has: a virtual environment in /opt, an account, a secret and a unit.
useradd --system --home-dir /opt/notes notes
/usr/bin/python3 -m venv --without-pip /opt/notes/venv
cat > /opt/notes/notes.py <<'END'
import http.server, os, pathlib
class Notes(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path.startswith("/add/"):
            pathlib.Path("/var/lib/notes", self.path[5:]).write_text("note")
        self.send_response(200)
        self.end_headers()
        words = (os.environ["TITLE"], pathlib.Path("/etc/notes/secret").read_text(), *sorted(os.listdir("/var/lib/notes")))
        self.wfile.write(" ".join(words).encode())
http.server.HTTPServer(("", 8000), Notes).serve_forever()
END
install -d /etc/notes
echo TITLE=first > /etc/notes/notes.env
head -c 12 /dev/urandom | base64 | tr -d '\n' | install -m 640 -g notes /dev/stdin /etc/notes/secret
cat > /etc/systemd/system/notes.service <<END
[Service]
User=notes
EnvironmentFile=/etc/notes/notes.env
ExecStart=/opt/notes/venv/bin/python /opt/notes/notes.py
StateDirectory=notes
[Install]
WantedBy=multi-user.target
END
