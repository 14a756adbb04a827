"""Agents and clients on the unmodified agntcy-app-sdk, with its default timeouts.

    python sdk.py ENDPOINT

Each line of the input is an sdkApp of sdk_test.go as JSON. The SDK has one connection for a process and
takes seconds to import, so each application is a fork of this process. The output has "serving NAME" for
each agent, and "called" with an sdkResult for each call.
"""

import asyncio
import gc
import importlib
import json
import os
import signal
import sys
import time
import traceback
from datetime import UTC, datetime
from typing import NoReturn, TypedDict

from a2a.helpers import new_text_message
from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import EventQueue
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.tasks import InMemoryTaskStore
from a2a.types import (
    AgentCapabilities,
    AgentCard,
    AgentInterface,
    AgentSkill,
    Role,
    SendMessageRequest,
)
from agntcy_app_sdk.factory import AgntcyFactory
from agntcy_app_sdk.semantic.a2a import A2AServerConfig, ClientConfig
from agntcy_app_sdk.transport.base import BaseTransport

ENDPOINT = sys.argv[1]
SECRET = "a-secret-for-drills-of-32-characters-or-more"
# The SDK imports these at its first use, which would cost each fork seconds.
LATE_IMPORTS = ("agntcy_app_sdk.semantic.fast_mcp.handler", "ioa_observe.sdk.tracing.tracing")

factory = AgntcyFactory()


class Call(TypedDict):
    kind: str
    agents: list[str]
    topic: str
    limit: float
    pause: float


class App(TypedDict):
    name: str
    namespace: str
    endpoint: str
    calls: list[Call] | None


def report(line: str) -> None:
    # All forks share the pipe, so a line must be a single write.
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def card_of(agent: str, streaming: bool) -> AgentCard:
    url = f"{ENDPOINT.replace('http', 'slim', 1)}/{agent}"
    return AgentCard(
        name=agent,
        description="Signs what it is sent.",
        version="1.0.0",
        supported_interfaces=[AgentInterface(url=url, protocol_binding="slimpatterns", protocol_version="1.0")],
        capabilities=AgentCapabilities(streaming=streaming),
        default_input_modes=["text/plain"],
        default_output_modes=["text/plain"],
        skills=[AgentSkill(id="sign", name="Sign", description="Signs a text.", tags=["drills"])],
    )


def signed(text: str, agent: str) -> str:
    return f"<{text} signed by {agent}>"


class Signer(AgentExecutor):
    def __init__(self, name: str) -> None:
        self.name = name

    async def execute(self, context: RequestContext, queue: EventQueue) -> None:
        await queue.enqueue_event(new_text_message(signed(context.get_user_input(), self.name)))

    async def cancel(self, context: RequestContext, queue: EventQueue) -> None:
        pass


async def serve(transport: BaseTransport, name: str) -> None:
    card = card_of(name, streaming=True)
    requests = DefaultRequestHandler(Signer(name), InMemoryTaskStore(), card)
    session = factory.create_app_session()
    builder = session.add(A2AServerConfig(agent_card=card, request_handler=requests))
    builder.with_transport(transport).with_topic(name).with_session_id(name).build()
    await session.start_all_sessions()
    report(f"serving {name}")
    await asyncio.Future()


async def make(transport: BaseTransport, call: Call, text: str) -> None:
    """Raises an error unless each agent has signed this very text."""
    card = card_of(call["agents"][0], streaming=call["kind"] == "stream")
    client = await factory.a2a(ClientConfig(slim_transport=transport)).create(card)
    request = SendMessageRequest(message=new_text_message(text, role=Role.ROLE_USER))
    if call["kind"] == "broadcast":
        answers = await client.broadcast_message(request, recipients=call["agents"], broadcast_topic=call["topic"] or None)
    else:
        answers = [answer async for answer in client.send_message(request)]
    if silent := [agent for agent in call["agents"] if signed(text, agent) not in str(answers)]:
        raise RuntimeError(f"no answer of {silent}")


async def make_in_turn(transport: BaseTransport, name: str, calls: list[Call]) -> None:
    for number, call in enumerate(calls):
        if number and call["pause"]:
            await asyncio.sleep(call["pause"])
        began = time.monotonic()
        # A cancelled call goes on to close its session, for which asyncio.timeout would wait.
        task = asyncio.create_task(make(transport, call, f"{name} {number}"))
        await asyncio.wait([task], timeout=call["limit"])
        error = ""
        if task.cancel():
            error = "no answer"
        elif task.exception():
            error = repr(task.exception())
        seconds, ended = time.monotonic() - began, datetime.now(UTC).isoformat()
        result = {"client": name, "call": call, "seconds": seconds, "ended": ended, "error": error}
        report(f"called {json.dumps(result)}")


async def live(app: App) -> None:
    endpoint = app["endpoint"] or ENDPOINT
    transport = factory.create_transport("SLIM", endpoint=endpoint, name=app["name"], shared_secret_identity=SECRET)
    if app["calls"]:
        await make_in_turn(transport, app["name"], app["calls"])
    else:
        await serve(transport, app["name"])


def become(app: App) -> NoReturn:
    try:
        with open(app["namespace"]) as namespace:
            os.setns(namespace, os.CLONE_NEWNET)
        # asyncio.run would wait for the calls that were given up.
        asyncio.new_event_loop().run_until_complete(live(app))
    except Exception:  # noqa: BLE001 (any fault of the SDK)
        traceback.print_exc()
    finally:
        os._exit(0)  # The library's threads would hold the process.


def main() -> None:
    for module in LATE_IMPORTS:
        importlib.import_module(module)
    gc.freeze()  # A collection in a fork would copy all of its pages.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # Nobody waits for the forks.
    for line in sys.stdin:
        if os.fork() == 0:
            become(json.loads(line))


if __name__ == "__main__":
    main()
