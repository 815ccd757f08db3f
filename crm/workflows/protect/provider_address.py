"""The part of the final test for an address that a provider's API moves."""

from crm.workflows.driver.plan import Report
lazy from crm.workflows.protect.nodes import Survey


def complete(asked: Report, ip: str, hosts: Survey, home: str) -> Report:
    """Return the report of the test from another node, with the provider's word.

    A private network need not lead to a public address, and a provider's firewall may admit only the clients. So
    silence at a public address proves no fault.
    """
    address = hosts.machines[home].address if home in hosts.machines else None
    if address is None or not address.provider:
        return asked
    if address.assigned_to == home:
        told = Report((f"{address.provider} routes {ip} to {home}.",))
    else:
        doubt = f"The provider does not confirm that it routes {ip} to {home}. The checks repair a wrong assignment"
        told = Report((), remaining=(f"{doubt}; see:  crm status",))
    if asked.failures and address.public:
        hint = f"The other servers may have no way to {ip}. Try it from outside, and check the provider's firewall."
        asked = Report(asked.done, remaining=(*asked.failures, hint, *asked.remaining))
    return told.followed_by(asked)
