"""The fence agent for switched plugs with the firmware of Tasmota or Shelly. It needs only the standard library.

Read `agent` first.
"""
