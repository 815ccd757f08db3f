"""A mock of the APIs of Hetzner Cloud and Amazon EC2, for `crm lab up --provider` and for tests.

It needs only the standard library. Read in this order: `project` (the core: servers, addresses and actions, with a
clock and without I/O), `faults`, `dialect` (what every request goes through), `hetzner` and `aws` (the two APIs), and
`server` (HTTP). A lab adds `router` (its network) and `site` (which makes that network and the power follow the mock).

Tests start it on loopback with `tests/mock_provider.py`:

    with mock_provider.serve("hetzner") as mock:          # or "aws"; `times` and `now` set its speed and its clock
        cloud = connect(mock.account())                   # mock.account("n1") sends its requests as that node
        mock.project.faults.add(Fault.HANG, "n2")         # also `times=1`, and `only="poweroff"`
        cloud.switch_power(mock.id("n2"), on=False)
        assert mock.power("n2") is State.STOPPING         # and mock.holder(ip), mock.project.requests
"""
