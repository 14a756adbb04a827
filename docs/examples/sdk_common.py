"""What the examples for agntcy-app-sdk share: the names, an agent's card, a transport, and a server's session."""

import asyncio

from a2a.types import AgentCapabilities, AgentCard, AgentInterface, AgentSkill
from agntcy_app_sdk.factory import AgntcyFactory
from agntcy_app_sdk.transport.base import BaseTransport
from common import PARIS, SECRET

TOOLS = "demo/tools/calculator"

factory = AgntcyFactory()


def card_of(agent: str) -> AgentCard:
    return AgentCard(
        name=agent,
        description="Greets whoever calls it.",
        version="1.0.0",
        supported_interfaces=[AgentInterface(url=f"slim://{agent}", protocol_binding="slimpatterns", protocol_version="1.0")],
        capabilities=AgentCapabilities(),
        default_input_modes=["text/plain"],
        default_output_modes=["text/plain"],
        skills=[AgentSkill(id="greet", name="Greet", description="Answers a name with a greeting.", tags=["demo"])],
    )


def transport_of(name: str, node: str) -> BaseTransport:
    """All transports of a process share the connection and the name of the first, so call this once."""
    return factory.create_transport("SLIM", endpoint=node, name=name, shared_secret_identity=SECRET)


async def serve(name: str, server: object) -> None:
    """Offers an A2A agent or an MCP server in Paris, until the process is stopped."""
    session = factory.create_app_session()
    session.add(server).with_transport(transport_of(name, PARIS)).with_topic(name).with_session_id(name).build()
    await session.start_all_sessions()
    print(f"{name} is ready", flush=True)
    await asyncio.Future()
