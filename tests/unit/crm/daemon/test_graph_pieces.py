"""The policy worker sends a graph to the daemon in pieces. The graph is unchanged, and the loop runs in between."""

import asyncio

import pytest

from crm.core.controller.transitions.graph import Graph, parse
from crm.daemon.scheduler import graph_pieces

ACTIONS = """<synapse id="{0}" priority="{1}"><action_set><{2} id="{3}" operation="monitor" operation_key="r{0}_monitor_0" on_node="n1" on_node_uuid="1">
<primitive id="r{0}" class="ocf" provider="vigil" type="Dummy"/><attributes CRM_meta_timeout="9000" text="ü &lt; &#10;&quot;"/>
<downed><node id="2"/></downed></{2}></action_set><inputs><trigger><rsc_op id="{0}"/></trigger></inputs></synapse>"""


def graph_of(count: int) -> Graph:
    kinds = ("rsc_op", "pseudo_event", "crm_event")
    synapses = "".join(ACTIONS.format(number, number % 3, kinds[number % 3], number + 1) for number in range(count))
    return parse(f'<transition_graph batch-limit="7" recheck-by="12" series="warn">{synapses}</transition_graph>')


@pytest.mark.parametrize("count", [0, 1, graph_pieces.PIECE, 2 * graph_pieces.PIECE + 1])
def test_the_graph_arrives_as_it_was_sent(count: int) -> None:
    graph = graph_of(count)
    assert asyncio.run(graph_pieces.load(graph_pieces.dump(graph), lambda: asyncio.sleep(0))) == graph


def test_there_is_a_pause_after_each_piece() -> None:
    pauses = 0

    async def pause() -> None:
        nonlocal pauses
        pauses += 1

    asyncio.run(graph_pieces.load(graph_pieces.dump(graph_of(4 * graph_pieces.PIECE)), pause))
    assert pauses == 4
