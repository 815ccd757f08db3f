"""The state machines of a member. They take events and the time, and return effects.

    events       the event log
    attributes   node attributes with delays or private values
    interlock    refuses an order that could run a resource twice
    executor     the operations of this node
    controller   election, join and transitions
    fencing      the fence devices of a CIB
    remote_link  the connection to a remote node

Read `controller.core` first. Only `executor.statefiles`, `events.files` and the transport in `remote_link` have I/O.
"""
