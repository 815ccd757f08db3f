"""The core of one node, without I/O. Read `node` first: it passes each event to the parts.

`failure_detector` decides which nodes are alive, `views` agrees on views, and `ordering` orders the messages of a view.
"""
