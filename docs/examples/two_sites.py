"""Runs three replicas, two hubs and two sites on this machine, until Ctrl-C.

These are the steps of the tutorial. The nodes are real, and have sidecars and links with mTLS.
"""

import importlib.util
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

EXAMPLES = Path(__file__).resolve().parent
CHECKOUT = EXAMPLES.parents[1]
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
TOPOLOGY = """
topology:
  links:
    - {group: hub-a, neighbors: ["*"]}
    - {group: hub-b, neighbors: ["*"]}
  registration_auth: {type: shared_secret}
"""
# Each group has a port for each of these flags of "group join". Only hubs accept links.
GROUPS = {
    "hub-a": {"listen": 14003, "sidecar-listen": 14013, "external-endpoint": 14023, "link-listen": 14033},
    "hub-b": {"listen": 14004, "sidecar-listen": 14014, "external-endpoint": 14024, "link-listen": 14034},
    "berlin": {"listen": 14001, "sidecar-listen": 14011},
    "paris": {"listen": 14002, "sidecar-listen": 14012},
}


def check_machine() -> None:
    if importlib.util.find_spec("slim_bindings") is None:
        sys.exit("Run this with the Python of a venv that has slim-bindings, as the README shows.")
    for port in (port for ports in GROUPS.values() for port in ports.values()):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                sys.exit(f"Port {port} is in use. Does this script or the tutorial run already?")


def find_program() -> str:
    """Returns the slim-cp of this checkout, which is built if need be, or else the installed one."""
    if not (CHECKOUT / "go.mod").exists():
        return shutil.which("slim-cp") or sys.exit("slim-cp is not on the PATH.")
    program = CHECKOUT / "bin" / "slim-cp"
    if not program.exists():
        print("Building slim-cp, which can take some minutes.", flush=True)
        subprocess.run(["go", "build", "-o", program, "./cmd/slim-cp"], cwd=CHECKOUT, check=True)
    return str(program)


class Fleet:
    """Has its files in the current directory, and leaves the end of its processes to an ExitStack."""

    def __init__(self, program: str, cleanup: ExitStack) -> None:
        self.program = program
        self.cleanup = cleanup
        # No context of the user may lead these commands to another cluster.
        self.environment = {key: value for key, value in os.environ.items() if not key.startswith("SLIM_CP_")}
        self.environment["SLIM_CP_CONTEXTS_FILE"] = os.devnull

    def start(self, name: str, *command: str) -> subprocess.Popen[bytes]:
        # In a session of its own, a process gets no Ctrl-C, so that all end in order.
        with open(f"{name}.out", "w") as out, open(f"{name}.log", "w") as log:
            process = subprocess.Popen(command, stdout=out, stderr=log, env=self.environment, start_new_session=True)
        self.cleanup.callback(stop, process)
        return process

    def operate(self, *arguments: str) -> str:
        command = [self.program, *arguments]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            sys.exit(f"slim-cp {' '.join(arguments)} has failed:\n{done.stdout}{done.stderr}")
        return done.stdout

    def start_replicas(self) -> Any:
        """Returns what "slim-cp dev" says of its cluster."""
        Path("fleet.yaml").write_text(TOPOLOGY)
        dev = self.start("dev", self.program, "dev", "--no-fleet", "--topology=fleet.yaml", "--output=json")
        while not (description := Path("dev.out").read_text()).endswith("\n}\n"):
            if dev.poll() is not None:
                sys.exit(f"slim-cp dev has ended:\n{Path('dev.log').read_text()}")
            time.sleep(0.1)
        cluster = json.loads(description)
        self.environment["SLIM_CP_SERVER"] = ",".join(replica["server"] for replica in cluster["replicas"])
        return cluster

    def start_group(self, group: str, address: str, ca_file: str) -> int:
        """Returns the process id of the group's node."""
        invitation = Path(f"{group}.invitation")
        invitation.write_text(self.operate("group", "invite", group, "--address", address, "--ca-file", ca_file))
        flags = [f"--{flag}={host_of(group, flag)}:{port}" for flag, port in GROUPS[group].items()]
        self.operate("group", "join", str(invitation), "--dir", group, "--node-id", "node-1", *flags)
        # A real hub accepts links on all its addresses. These stay on loopback.
        settings = Path(group, "sidecar.yaml")
        settings.write_text(settings.read_text().replace('listen: ":', 'listen: "127.0.0.1:'))
        self.start(f"{group}-sidecar", self.program, "sidecar", "--config", f"{group}/sidecar.yaml")
        return self.start(group, sys.executable, str(EXAMPLES / "node.py"), f"{group}/node.yaml").pid


def host_of(group: str, flag: str) -> str:
    """Sites tell the hubs' keys apart by host, so each hub is dialled by another name of this machine."""
    return "localhost" if (group, flag) == ("hub-b", "external-endpoint") else "127.0.0.1"


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(timeout=15)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def leave(*_: object) -> None:
    """Begins the clean-up, which a second Ctrl-C must not cut short."""
    for number in STOP_SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    sys.exit(0)


def main() -> None:
    for number in STOP_SIGNALS:
        signal.signal(number, leave)
    check_machine()
    program = find_program()
    with tempfile.TemporaryDirectory(prefix="two-sites-") as folder, ExitStack() as cleanup:
        os.chdir(folder)
        fleet = Fleet(program, cleanup)
        cluster = fleet.start_replicas()
        pids = {group: fleet.start_group(group, cluster["nodes_endpoint"], cluster["ca_file"]) for group in GROUPS}
        print(fleet.operate("status", "--wait", "--expect-groups", ",".join(GROUPS)))
        print(f"  Berlin    http://127.0.0.1:{GROUPS['berlin']['listen']}")
        print(f"  Paris     http://127.0.0.1:{GROUPS['paris']['listen']}")
        print(f"  hub-a     process {pids['hub-a']}")
        print(f"  hub-b     process {pids['hub-b']}")
        print(f"  Console   {cluster['console']}")
        print(f"  Commands  {program} status --server {fleet.environment['SLIM_CP_SERVER']}")
        print(f"  Logs      {folder}")
        print("\nThe fleet is ready. Ctrl-C stops it, and removes its files.", flush=True)
        signal.pause()


main()
