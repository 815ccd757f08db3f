"""A provider's credential is read from the files that people really have."""

import random
from contextlib import suppress

import pytest

from agents.providers.credentials import MAX_CHARACTERS, read_credential


@pytest.mark.parametrize(
    "text",
    [
        "abc123",
        "\ufeffabc123 \r\n\r\n",
        "# project shop\nabc123\n",
        'export HCLOUD_TOKEN="abc123"\n',
        '[[contexts]]\n  name = "shop"\n  token = "abc123"\n',
    ],
)
def test_a_token_is_found(text):
    assert read_credential("hetzner", text) == "abc123"


@pytest.mark.parametrize(
    "text",
    [
        "KEY:se/cr+et\n",
        "\ufeffAccess key ID,Secret access key\r\nKEY,se/cr+et\r\n",
        'User name;Access key ID;Secret access key\r\n"vigil";"KEY";"se/cr+et"\r\n',
        "[default]\naws_secret_access_key = se/cr+et\naws_access_key_id = KEY\n",
        "export AWS_ACCESS_KEY_ID=KEY\nexport AWS_SECRET_ACCESS_KEY='se/cr+et'\n",
    ],
)
def test_an_access_key_is_found(text):
    assert read_credential("aws", text) == "KEY:se/cr+et"


@pytest.mark.parametrize(
    ("provider", "text"),
    [
        ("hetzner", "\n"),
        ("hetzner", "hidden other"),
        ("hetzner", 'token = "hidden"\ntoken = "other"'),
        ("hetzner", "hidden" * MAX_CHARACTERS),
        ("aws", "hidden"),
        ("aws", "hidden:"),
        (
            "aws",
            "[a]\naws_access_key_id=A\naws_secret_access_key=hidden\n[b]\naws_access_key_id=B\naws_secret_access_key=b",
        ),
        ("aws", "aws_access_key_id=A\naws_secret_access_key=hidden\naws_session_token=t"),
    ],
)
def test_a_refusal_says_what_is_expected_and_does_not_repeat_the_file(provider, text):
    with pytest.raises(ValueError, match="expected") as refusal:
        read_credential(provider, text)
    assert "hidden" not in str(refusal.value)


def test_any_text_gives_one_word_or_a_refusal():
    dice, found = random.Random(5), []
    words = ["token", "aws_access_key_id", "access key id", "=", ":", ",", " ", "\n", '"', "a1", "é", "\0", "#"]
    for _ in range(4000):
        with suppress(ValueError):
            found.append(
                read_credential(dice.choice(("hetzner", "aws")), "".join(dice.choices(words, k=dice.randrange(8))))
            )
    assert found and all(each.isascii() and each.isprintable() and len(each.split()) == 1 for each in found)
