#!/usr/bin/env python3
"""Draws what each failure costs the default fleet, from the table that the drills print.

    make drills ARGS="-test.run TestDrills -drills.rows held-hubs?" |
        scripts/failure-chart.py > docs/failures.svg
"""

import math
import re
import sys
from collections.abc import Iterable
from typing import NamedTuple
from xml.sax.saxutils import escape

# The drills that are drawn, from the top.
FAULTS = {
    "held-hubs-leader-killed": "The leader is killed",
    "held-hubs-leader-power": "The leader's machine loses power",
    "held-hubs-replicas-down": "All replicas are down for 3 minutes",
    "held-hubs-site-cut-off": "A site reaches no replica for 3 minutes",
    "held-hub-drained": "The hub in use is drained",
    "held-hub-stopped": "The hub in use is shut down",
    "held-hub-killed": "The node of that hub is killed",
    "held-hub-sidecar-killed": "The sidecar of that hub crashes",
    "held-hub-power": "The machine of that hub loses power",
    "held-hub-hung": "The node of that hub hangs",
    "held-hub-zone": "A zone takes that hub and a replica",
    "held-hub-firewalled": "A firewall drops that hub's links",
    "held-hub-crash-loop": "That hub crashes a third to fifth time",
    "held-hubs-site-sidecar-killed": "The sidecar of a site crashes",
    "held-hubs-link-silent": "A firewall drops a site's link in silence",
}

# A row has the drill, its runs, the lost and sent messages, the repeated ones, the longest gap,
# and the time from the first lost message to the last.
ROW = re.compile(
    r"(?P<drill>[\w-]+)/mtls/default +\d+ +(?P<lost>\d+) of \d+ +\d+ +(?P<gap>[\d.]+)s +(?P<losing>[\d.]+)s "
)

WIDTH, ROW_HEIGHT, TOP, BARS_LEFT, BARS_WIDTH = 720, 28, 44, 300, 340
STYLE = """text { font: 14px sans-serif; fill: #1f2328 }
.title { font-weight: bold } .quiet { fill: #59636e } rect { fill: #c2570c } line { stroke: #d1d9e0 }"""


class Cost(NamedTuple):
    lost: int
    seconds: float

    def label(self) -> str:
        return f"{self.seconds:.1f} s" if self.lost else "no message lost"


def read_costs(lines: Iterable[str]) -> dict[str, Cost]:
    costs: dict[str, Cost] = {}
    for line in lines:
        if (row := ROW.match(line)) and row["drill"] in FAULTS:
            if "FAILED" in line:
                sys.exit(f"failure-chart.py: the drill {row['drill']} has failed")
            # A fault can make two short gaps, so the longest gap alone would understate its cost.
            costs[row["drill"]] = Cost(int(row["lost"]), max(float(row["gap"]), float(row["losing"])))
    if missing := [drill for drill in FAULTS if drill not in costs]:
        sys.exit(f"failure-chart.py: the input has no result of {', '.join(missing)}")
    return costs


def text(x: float, y: float, content: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}"{attributes}>{escape(content)}</text>'


def draw(costs: dict[str, Cost]) -> str:
    seconds = math.ceil(max([1.0] + [cost.seconds for cost in costs.values() if cost.lost]))
    scale, bottom = BARS_WIDTH / seconds, TOP + ROW_HEIGHT * len(FAULTS)
    summary = " ".join(f"{fault}: {costs[drill].label()}." for drill, fault in FAULTS.items())
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {bottom + 30}" width="{WIDTH}" role="img">',
        f"<desc>{escape(summary)}</desc>",
        f"<style>{STYLE}</style>",
        f'<path d="M0 0H{WIDTH}V{bottom + 30}H0z" fill="#fff"/>',
        text(12, 24, "For how long messages between sites are lost", ' class="title"'),
    ]
    for second in range(0, seconds + 1, math.ceil(seconds / 6)):
        x = BARS_LEFT + second * scale
        parts.append(f'<line x1="{x:.0f}" x2="{x:.0f}" y1="{bottom if second else TOP}" y2="{bottom + 5}"/>')
        parts.append(text(x, bottom + 21, f"{second} s", ' class="quiet" text-anchor="middle"'))
    parts.append(f'<line x1="{BARS_LEFT}" x2="{BARS_LEFT + BARS_WIDTH}" y1="{bottom}" y2="{bottom}"/>')
    for place, (drill, fault) in enumerate(FAULTS.items()):
        cost, y = costs[drill], TOP + place * ROW_HEIGHT
        length = cost.seconds * scale if cost.lost else 0
        parts.append(text(12, y + 18, fault))
        if length:
            parts.append(f'<rect x="{BARS_LEFT}" y="{y + 4}" width="{length:.0f}" height="{ROW_HEIGHT - 8}"/>')
        parts.append(text(BARS_LEFT + length + 8, y + 18, cost.label(), "" if cost.lost else ' class="quiet"'))
    return "\n".join([*parts, "</svg>"])


if __name__ == "__main__":
    print(draw(read_costs(sys.stdin)))
