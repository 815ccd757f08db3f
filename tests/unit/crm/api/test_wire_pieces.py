"""An answer that is encoded in pieces is read like any other."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from agents.common.ipc import wire

TEXTS = st.text(st.sampled_from('a"\\\n}ä\U0001f600'), max_size=12)


@given(st.dictionaries(TEXTS, TEXTS | st.integers(), max_size=3) | TEXTS)
def test_the_pieces_form_the_frame_of_the_message(result: object) -> None:
    message = {"result": result, "id": 7}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(wire, "PIECE_CHARACTERS", 3)
        pieces = list(wire.encode_in_pieces(message))
    assert list(wire.Decoder(1000).feed(wire.head(pieces) + b"".join(pieces))) == [message]


def test_a_long_text_is_divided() -> None:
    pieces = list(wire.encode_in_pieces({"id": 1, "result": {"xml": "x" * 3 * wire.PIECE_CHARACTERS}}))
    assert max(map(len, pieces)) == wire.PIECE_CHARACTERS
