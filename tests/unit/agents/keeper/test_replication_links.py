"""Replication leaves a link that is cut, and returns only when that has been steady."""

from agents.keeper.links import RETURN_S, Links

OWN = {0: "192.0.2.2", 1: "198.51.100.2"}
FIRST, SECOND = OWN.values()


def after(links, now_s, *states):
    answer = [{"number": number, "peers": [{"name": "n2", "state": state}]} for number, state in enumerate(states)]
    links.see({"links": answer}, now_s)
    return links.usable("n2", OWN, now_s)


def test_a_cut_link_is_left_and_used_again_later():
    links = Links()
    assert after(links, 0, "late", "up") == [FIRST, SECOND]
    assert after(links, 1, "down", "up") == [SECOND] and links.cut({"n2": OWN}) == [FIRST]
    assert after(links, 2, "up", "up") == [SECOND, FIRST] and not links.cut({"n2": OWN})
    assert after(links, 1 + RETURN_S, "up", "up") == [FIRST, SECOND]


def test_a_link_that_has_just_returned_is_better_than_a_cut_one():
    links = Links()
    after(links, 0, "down", "up")
    assert after(links, 1, "up", "down") == [FIRST]


def test_the_death_of_a_node_cuts_no_link():
    links = Links()
    assert after(links, 0, "down", "late") == after(links, 1, "down", "down") == [FIRST, SECOND]
