"""An A2A agent in Paris that greets whoever calls it."""

from a2a.helpers import new_text_message
from a2a.server.agent_execution import AgentExecutor, RequestContext
from a2a.server.events import EventQueue
from a2a.server.request_handlers import DefaultRequestHandler
from a2a.server.tasks import InMemoryTaskStore
from a2a.types import AgentCapabilities, AgentCard, AgentInterface, AgentSkill
from common import PARIS, SECRET, run
from slim_bindings import Server
from slima2a import setup_slim_client
from slima2a.handler import SRPCHandler
from slima2a.types.v1.a2a_pb2_slimrpc import add_A2AServiceServicer_to_server

CARD = AgentCard(
    name="Greeter",
    description="Greets whoever calls it.",
    version="1.0.0",
    supported_interfaces=[
        AgentInterface(url="demo/agents/greeter", protocol_binding="slimrpc", protocol_version="1.0"),
    ],
    capabilities=AgentCapabilities(),
    default_input_modes=["text/plain"],
    default_output_modes=["text/plain"],
    skills=[AgentSkill(id="greet", name="Greet", description="Answers a name with a greeting.", tags=["demo"])],
)


class Greeter(AgentExecutor):
    async def execute(self, context: RequestContext, queue: EventQueue) -> None:
        await queue.enqueue_event(new_text_message(f"Paris greets {context.get_user_input()}"))

    async def cancel(self, context: RequestContext, queue: EventQueue) -> None:
        pass


async def main() -> None:
    _, app, name, connection = await setup_slim_client(
        "demo", "agents", "greeter", slim_url=PARIS, secret=SECRET, log_level="error"
    )
    requests = DefaultRequestHandler(Greeter(), InMemoryTaskStore(), CARD)
    server = Server.new_with_connection(app, name, connection)
    add_A2AServiceServicer_to_server(SRPCHandler(CARD, requests), server)
    await server.serve_async()


run(main())
