"""An MCP server on agntcy-app-sdk in Paris with one tool."""

from common import run
from mcp.server.fastmcp import FastMCP
from sdk_common import TOOLS, serve


def add(a: int, b: int) -> int:
    """Adds two numbers."""
    return a + b


calculator = FastMCP("Calculator")
calculator.add_tool(add)
# Given the FastMCP itself, the SDK would also open a port for HTTP.
run(serve(TOOLS, calculator._mcp_server))
