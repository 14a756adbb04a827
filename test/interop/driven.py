"""Connects an application to its node, and lets a test drive it.

The options, commands and events have the form that slim_app.py describes, so that the
same Go code drives all applications.
"""

import argparse
import asyncio
import json
import os
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

import slim_bindings as slim

SECRET = "an-interop-test-secret-of-32-chars-or-more"

Commands = dict[str, Callable[..., Awaitable[list[str] | None]]]


@dataclass
class Attachment:
    """An application that has subscribed to its name at a node."""

    name: str
    app: slim.App
    connection: int


def report(event: str, **fields: object) -> None:
    # One write keeps the library's log out of the line.
    sys.stdout.write(json.dumps({"event": event, **fields}) + "\n")
    sys.stdout.flush()


def name_of(text: str) -> slim.Name:
    return slim.Name(*text.split("/"))


async def attach() -> Attachment:
    parser = argparse.ArgumentParser()
    parser.add_argument("--endpoint", required=True)
    parser.add_argument("--name", required=True)
    options = parser.parse_args()
    slim.uniffi_set_event_loop(asyncio.get_running_loop())
    tracing = slim.new_tracing_config_with("error", False, False, [])
    slim.initialize_with_configs(slim.new_runtime_config(), tracing, [slim.new_service_config()])
    service = slim.get_global_service()
    connection = await service.connect_async(slim.new_insecure_client_config(options.endpoint))
    app = service.create_app_with_secret(name_of(options.name), SECRET)
    await app.subscribe_async(name_of(options.name), connection)
    return Attachment(options.name, app, connection)


async def obey(own: Attachment, commands: Commands) -> None:
    """Runs the commands of the standard input, and ends the process after the last."""
    report("ready", name=own.name, id=str(own.app.id()))
    while line := await asyncio.to_thread(sys.stdin.readline):
        number, verb, *arguments = line.split()
        try:
            report("done", command=number, answers=await commands[verb](*arguments))
        except (slim.SlimError, slim.RpcError) as error:
            report("failed", command=number, error=repr(error))
    # The library's threads would hold the process.
    os._exit(0)
