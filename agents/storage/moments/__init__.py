"""Copies the files of embedded databases as they were at one instant, while their application runs.

Such a copy is a *moment*. It is what a kill of the application would have left, so the application recovers from it by
itself. Nothing here knows of the mirror or of the cluster.

    with closing(Camera("/var/tmp/copy")) as camera:
        moment = camera.take(["/srv/shop/shop.db", "/srv/shop/index/"])    # now in /var/tmp/copy/srv/shop

| module | job |
|---|---|
| `camera` | the interface, and the process that does the work |
| `places` | which files belong to a database |
| `taking` | the ways to a moment, in their order, and the proof. Read this first |
| `image`, `chunks` | keep the copy, and find the blocks that differ |
| `writers`, `pause` | find the processes that write, and hold them for a short time |
| `sqlite_reader` | keeps a large SQLite file still, with a read transaction |
"""
