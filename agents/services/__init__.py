"""What a node does for systemd units (`units`) and for virtual machines and containers (`guests`).

The loose files are small agents, which the scripts in `agents/ocf` and `agents/alerts` start. Read `process` first.
"""
