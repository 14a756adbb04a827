"""Sums up the JSON of govulncheck on standard input. vuln.sh explains the argument."""

import json
import sys
from collections.abc import Iterator
from typing import Any


def messages(text: str) -> Iterator[dict[str, Any]]:
    """Yield the JSON objects that follow each other in a text."""
    while text := text.lstrip():
        message, end = json.JSONDecoder().raw_decode(text)
        text = text[end:]
        yield message


def report_calls(findings: list[dict[str, Any]]) -> int:
    """List the vulnerabilities that the code calls, and return 1 if a dependency has one."""
    called = {
        (finding["trace"][0]["module"], finding["osv"], finding.get("fixed_version", "no version"))
        for finding in findings
        if "function" in finding["trace"][0]
    }
    for module, name, fixed in sorted(called):
        print(f"{module}: {name}, fixed in {fixed}")
    ours = sum(module != "stdlib" for module, _, _ in called)
    print(f"{ours} findings in dependencies, {len(called) - ours} in the standard library")
    return int(ours > 0)


def report_go(go: str, findings: list[dict[str, Any]]) -> None:
    """List the vulnerabilities of the Go that builds the code."""
    known = {
        finding["osv"]: finding.get("fixed_version", "no version")
        for finding in findings
        if finding["trace"][0]["module"] == "stdlib"
    }
    if not known:
        print(f"{go} has no known vulnerabilities")
        return
    print(f"WARNING: {go} has known vulnerabilities. Build with a newer Go.")
    for name, fixed in sorted(known.items()):
        print(f"  {name}, fixed in {fixed}")


def main() -> int:
    """Return the exit code."""
    received = list(messages(sys.stdin.read()))
    # A run that has failed must not pass for one without findings.
    if not any("SBOM" in message for message in received):
        print("govulncheck has scanned nothing", file=sys.stderr)
        return 1
    findings = [message["finding"] for message in received if "finding" in message]
    if sys.argv[1:] != ["go"]:
        return report_calls(findings)
    report_go(received[0]["config"]["go_version"], findings)
    return 0


if __name__ == "__main__":
    sys.exit(main())
