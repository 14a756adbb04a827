"""Tunes the site's search for queries in ordinary words.

Material's search takes each word of a query as a prefix, and Lunr applies neither its stop words nor its
stemmer to a prefix. So "add a site" would find every word that starts with "a", and "arriving" would miss
"arrive". Only the separator applies to both pages and queries, so it drops stop words and endings here.
"""

import json
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.plugins import event_priority

# Lunr's own list also has words that matter here, such as "not", "least", "only" and "own".
STOP_WORDS = (
    "a|an|and|are|as|at|be|by|can|do|does|for|from|how|i|if|in|is|it|its|my|of|on|or|our|should|"
    "that|the|this|to|we|what|when|where|which|why|with|you|your"
)
ENDINGS = "ings?|ions?|ies|ied|es|ed|e|y"
# A section of up to this many words keeps its full weight.
SHORT_SECTION = 300
# As a prefix, "node" scores once for NODE_GONE, once for node_id, and so on. So identifiers count as length.
IDENTIFIER = re.compile(r"\b\w*(?:_|[a-z][A-Z][a-z])\w*")
WORDS_PER_IDENTIFIER = 40
# These sections list little but identifiers: the gRPC methods, and the reasons of findings.
CODE_LISTS = re.compile(r"api\.html#\w+service|troubleshooting\.html#reasons")
# Material multiplies the score of a page's introduction by up to 2.5, which this mostly undoes.
INTRODUCTION = 0.6


def any_case(pattern: str) -> str:
    """The search compiles the separator without flags. The pattern must have no class and no escape."""
    return re.sub("[a-z]", lambda letter: f"[{letter[0]}{letter[0].upper()}]", pattern)


# This is a JavaScript regular expression.
SEPARATOR = "|".join(
    [
        r"&\w+;",
        r'[\s\-,:;!?=()\[\]{}"/]+',
        r"\.(?!\d)",  # Versions and IP addresses stay whole.
        r"'s\b",
        rf"\b(?:{any_case(STOP_WORDS)})\b(?!'t)",
        rf"(?<=[A-Za-z]{{4}})(?:{any_case(ENDINGS)})\b",
        r"(?<=[A-Za-z]{2}[A-RT-Za-rt-z])[sS]\b",
    ]
)


@event_priority(50)  # The search plugin copies its settings in this event.
def on_config(config: MkDocsConfig) -> None:
    config.plugins["material/search"].config["separator"] = SEPARATOR


def weight_of(location: str, text: str) -> float:
    """Material ignores a section's length, so a long reference table would win nearly every query."""
    plain = re.sub("<[^>]+>", " ", text)
    words = len(plain.split()) + WORDS_PER_IDENTIFIER * len(set(IDENTIFIER.findall(plain)))
    weight = (SHORT_SECTION / max(words, SHORT_SECTION)) ** 0.45
    if CODE_LISTS.fullmatch(location):
        weight *= 0.4
    return weight if "#" in location else weight * INTRODUCTION


@event_priority(-50)  # The search plugin has written the index by then.
def on_post_build(config: MkDocsConfig) -> None:
    path = Path(config.site_dir, "search", "search_index.json")
    index = json.loads(path.read_text())
    for section in index["docs"]:
        section["boost"] = round(section.get("boost", 1) * weight_of(section["location"], section["text"]), 3)
    path.write_text(json.dumps(index, separators=(",", ":")))
