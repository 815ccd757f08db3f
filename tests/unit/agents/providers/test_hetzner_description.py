"""Our requests and the mock's answers agree with a public description of Hetzner's API."""

import json
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

import mock_provider
import pytest
from mock_provider import PRIVATE_IP, PUBLIC_IP, Clock

from agents.providers import hetzner
from agents.providers.addresses import assign
from agents.providers.model import ProviderError
from agents.providers.table import connect
from crm.shell.lab.provider.dialect import Answer, Request
from crm.shell.lab.provider.faults import Fault

DESCRIPTION = "../shared/providers/hcloud.json"
HOST = "http://127.0.0.1"
pytestmark = [pytest.mark.long, pytest.mark.needs(DESCRIPTION)]


@pytest.fixture(scope="module")
def description() -> dict[str, Any]:
    return dict(json.loads((Path(__file__).parents[4] / DESCRIPTION).read_text(encoding="utf-8")))


def allow_null(schema: dict[str, Any]) -> dict[str, Any]:
    """The description puts `nullable` beside `allOf`, where OpenAPI 3.0.3 gives it no effect. Return what it means."""
    if schema.get("nullable") is True and "allOf" in schema:
        return {
            "nullable": True,
            "anyOf": [{"allOf": schema["allOf"]}, {"type": "object", "nullable": True, "enum": [None]}],
        }
    return schema


@pytest.fixture(scope="module")
def validator(description: dict[str, Any]) -> Any:
    """Return a validator that knows only a local URL."""
    from openapi_core import Config, OpenAPI

    # The description writes a range of statuses as "4xx". OpenAPI has "4XX", and the validator finds only that.
    paths = json.loads(json.dumps(description["paths"]).replace('"4xx"', '"4XX"').replace('"5xx"', '"5XX"'))
    for item in paths.values():
        item.pop("servers", None)
    local = description | {"servers": [{"url": f"{HOST}/v1"}], "paths": paths}
    return OpenAPI.from_dict(json.loads(json.dumps(local), object_hook=allow_null), Config(spec_validator_cls=None))


@pytest.fixture(scope="module")
def exchanges() -> list[tuple[str, Request, Answer]]:
    """Return the operation, the request and the answer of everything that the row does, also with faults."""
    clock, found = Clock(), []
    with mock_provider.serve("hetzner", mock_provider.SLOW, clock.now) as mock:
        mock.server.after = lambda request, answer: found.append(
            (mock.dialect.name_operation(request), request, answer)
        )
        cloud, n1, n2, faults = connect(mock.account()), mock.id("n1"), mock.id("n2"), mock.project.faults
        faults.add(Fault.ALREADY_ASSIGNED, times=1)
        faults.add(Fault.FAIL_ACTION, times=1)
        for ip in (PUBLIC_IP, PRIVATE_IP, "2001:db8:ffff::5"):
            for server_id in (n1, n2):
                assign(cloud, ip, server_id, clock.patience())
        for value in ("1799121134362", None):
            cloud.set_label(n1, f"vigil-fences-{n2}", value)
        for on in (False, True):
            cloud.switch_power(n2, on=on)
            for _ in range(2):
                cloud.is_being_stopped(n2)
                cloud.list_servers()
                clock.sleep(2)
        for fault in mock.dialect.refusals:
            faults.add(fault)
            with suppress(ProviderError):
                cloud.switch_power(n2, on=False)
            faults.heal()
    return found


def validate(validator: Any, request: Request, answer: Answer) -> None:
    from openapi_core.testing import MockRequest, MockResponse

    headers = {"Authorization": request.headers["authorization"]}
    asked = MockRequest(
        HOST, request.method, request.path, args=dict(parse_qsl(request.query)), headers=headers, data=request.body
    )
    validator.validate_request(asked)
    validator.validate_response(asked, MockResponse(answer.body, answer.status, dict(answer.headers)))


def test_each_request_and_each_answer_is_valid(validator: Any, exchanges: list[tuple[str, Request, Answer]]) -> None:
    distinct = {(each.path, each.query, each.body, answer.body): (each, answer) for _, each, answer in exchanges}
    for request, answer in distinct.values():
        validate(validator, request, answer)
    assert len({operation for operation, _, _ in exchanges} - {"unknown"}) == 12, "the row has so many requests"
    assert {answer.status for _, _, answer in exchanges} == {200, 201, 401, 403, 422, 423, 429, 503}


def test_the_validator_notices_a_wrong_request_and_a_wrong_answer(
    validator: Any, exchanges: list[tuple[str, Request, Answer]]
) -> None:
    from openapi_core.exceptions import OpenAPIError

    request, answer = next(each[1:] for each in exchanges if each[0].endswith("/assign"))
    with pytest.raises(OpenAPIError):
        validate(validator, replace(request, body=b'{"server": "n1"}'), answer)
    with pytest.raises(OpenAPIError):
        validate(validator, request, replace(answer, body=answer.body.replace(b"running", b"begun")))


def test_the_description_has_the_commands_and_all_but_two_error_codes_of_the_mock(
    description: dict[str, Any], exchanges: list[tuple[str, Request, Answer]]
) -> None:
    bodies = [json.loads(answer.body) for _, _, answer in exchanges]
    words = {each["error"]["code"] for each in bodies if "error" in each}
    words |= {each["action"]["command"] for each in bodies if "action" in each}
    text = json.dumps(description)
    assert {word for word in words if word not in text} == {"rate_limit_exceeded", "token_readonly"}, "general codes"


def test_the_default_url_is_the_text_of_the_description(description: dict[str, Any]) -> None:
    assert description["paths"]["/servers"]["servers"] == [{"url": hetzner.URL}]
