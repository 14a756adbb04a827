"""What the examples share: the nodes' addresses, a connection, a timeout and a patient first call."""

import asyncio
import contextlib
import os
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from datetime import timedelta

import slim_bindings as slim

# These are the nodes of two_sites.py. At a site of your own, set SLIM_NODE.
BERLIN = os.environ.get("SLIM_NODE", "http://127.0.0.1:14001")
PARIS = os.environ.get("SLIM_NODE", "http://127.0.0.1:14002")
# Applications that talk with each other need the same secret, of at least 32 bytes.
SECRET = os.environ.get("SLIM_SECRET", "a secret that only these examples should use")
# This is longer than all retries of a message take.
TIMEOUT_SECONDS = 30


def name_of(text: str) -> slim.Name:
    """Reads a name of three parts, such as demo/chat/pong."""
    return slim.Name(*text.split("/"))


def client_config(node: str) -> slim.ClientConfig:
    """Returns settings with which a client notices that its node's machine is lost, and soon dials again."""
    config = slim.new_insecure_client_config(node)
    seconds = timedelta(seconds=1)
    config.keepalive = slim.KeepaliveConfig(tcp_keepalive=10 * seconds, http2_keepalive=10 * seconds, timeout=10 * seconds, keep_alive_while_idle=True)
    config.connect_timeout = 3 * seconds
    return config


async def connect(name: str, node: str) -> tuple[slim.App, int]:
    """Returns an application and its connection. Call it once, and keep both."""
    loop = asyncio.get_running_loop()
    assert isinstance(loop, asyncio.BaseEventLoop)
    slim.uniffi_set_event_loop(loop)
    tracing = slim.new_tracing_config_with("error", False, False, [])
    slim.initialize_with_configs(slim.new_runtime_config(), tracing, [slim.new_service_config()])
    service = slim.get_global_service()
    try:
        # Without a limit, the library would wait for a node for ever.
        connection = await asyncio.wait_for(service.connect_async(client_config(node)), 20)
    except TimeoutError:
        sys.exit(f"No node answers at {node}. Start two_sites.py first.")
    app = service.create_app_with_secret(name_of(name), SECRET)
    await in_time(app.subscribe_async(name_of(name), connection))  # The node announces the name to slim-cp.
    return app, connection


async def in_time[Result](wait: Awaitable[Result]) -> Result:
    """Ends a wait with TimeoutError, since the library can wait for ever after a lost message."""
    return await asyncio.wait_for(wait, TIMEOUT_SECONDS)


async def first_call[Result](call: Callable[[], Awaitable[Result]]) -> Result:
    """Repeats a call until it succeeds. The agent may not run yet, and a longer deadline would not help then."""
    while True:
        try:
            return await in_time(call())
        except (TimeoutError, slim.SlimError, slim.RpcError) as error:
            print(f"No answer yet, trying again: {str(error) or 'timed out'}", file=sys.stderr)
            await asyncio.sleep(1)


async def messages(session: slim.Session) -> AsyncIterator[bytes]:
    """Yields what arrives until the session is closed. Other errors, such as a lost message, do not end a session."""
    while True:
        try:
            yield (await session.get_message_async(None)).payload
        except slim.SlimError as error:
            if "closed" in str(error):  # The library has no type for this error.
                return
            print(f"The session goes on after an error: {error}", file=sys.stderr)


def run(main: Coroutine[None, None, None]) -> None:
    """Runs a program until it ends, or until Ctrl-C."""
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(main)
