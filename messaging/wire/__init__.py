"""The formats between nodes and to crm: frames, streams, keys and messages. Read `frame` first."""
