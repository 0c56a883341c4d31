# SPDX-License-Identifier: Apache-2.0
"""Finds product code that searches the text of a message, and so breaks when it is reworded.

A message is recognized by the name of the variable or function that supplies it. Cutting one at
punctuation, to show a part of it, depends on no word and is allowed.

The rule does not see the tables that restate remedies for meshnode, Python and Go, which decide
nothing, or the Pulsar driver, whose client reports chunks and cursors only in its log."""

import re
from collections.abc import Iterator
from pathlib import Path

PRODUCT = ("include/", "lib/", "programs/", "bindings/")
TESTS = re.compile(r"/tests/|_test\.go$")
ADVICE = "this searches a message: test a reason code, or a code of the software that sent it"

# The searches that remain, as (number, justification). Each covers a text that has no code.
ALLOWED = {
    "lib/runtime/api/transact.c": (2, "meshsync_txn_retry() receives nothing but a message"),
    "programs/meshnode/connect/source_pause.c": (1, "finds a collection's name, not a word"),
    "programs/meshnode/files/folder.c": (1, "the detail of an old version is its path"),
    "lib/directories/sharer/source.c": (2, "this notice is a stored record, with a fixed format"),
    "programs/meshnode/sql/statement.c": (1, "SQLite names a missing table only in its message"),
    "programs/meshnode/sql/hints.c": (5, "adds a hint to a message of SQLite"),
    "programs/drivers/kafka/connection.c": (1, "adds a hint to a log line of librdkafka"),
    "programs/drivers/s3/verdict.c": (1, "chooses a hint, as B2 has no code for its usage cap"),
    "bindings/python/meshsync/_errors.py": (1, "avoids repeating a remedy"),
    "bindings/python/meshsync/_folders.py": (1, "avoids repeating a cause"),
    "bindings/python/meshsync/_load_dataset.py": (1, "adds a hint to a message of deltalake"),
    "bindings/python/meshsync/_s3_errors.py": (2, "PyArrow gives S3's codes only in its message"),
    "bindings/rust/src/remedies.rs": (1, "restates remedies, and decides nothing"),
}

C_CALL = re.compile(r"\b(?:str(?:case)?str|memmem|strn?(?:case)?cmp|memcmp|sscanf|fnmatch|"
                    r"sqlite3_str(?:n?icmp|glob|like))\s*\(")
C_MESSAGE = re.compile(r"\b(?:\w*message|\w*error_text|problem|detail|reason|cause|err\.data|"
                       r"notice|error|S3_MESSAGE)(?!\w|->|\.)|"
                       r"\b(?:\w*_(?:error|errmsg|error_string)|strerror)\(")
ARGUMENT_PIECE = re.compile(r'"(?:\\.|[^"\\])*"|\'(?:\\.|[^\'\\])*\'|[()]|[^"\'()]+')
LITERAL = re.compile(r'"(?:\\.|[^"\\])*"')

PYTHON_MESSAGE = r"(?:str\((?:\w*error|e|exc|late|failure|cause)\)|\w+\.args\[0\]|\bmessage\b)"
RUST_MESSAGE = r"(?:\bmessage|\b(?:\w*error|err|e)\.to_string\(\))"
SCRIPT_MESSAGE = r"(?:\bmessage|\.what\(\))"
SEARCHES = {
    ".py": rf"\bin {PYTHON_MESSAGE}(?![.\w\[])|"
           rf"{PYTHON_MESSAGE}\.(?:startswith|endswith|r?find|index)\(|"
           rf"\.(?:search|match|fullmatch|findall)\([^\n]*{PYTHON_MESSAGE}",
    ".go": r"(?:strings\.(?:Contains|Has|Index|Cut)\w*|MatchString)\([^\n]*(?:\.Error\(\)|Message)|"
           r"(?:\.Error\(\)|Message) [!=]= \"\w",
    ".rs": rf"{RUST_MESSAGE}\s*\.(?:contains|starts_with|ends_with|strip_prefix|find)\((?!')",
    ".js": rf"{SCRIPT_MESSAGE}\??\.(?:includes|startsWith|endsWith|indexOf|match|search)\(|"
           rf"\.(?:test|exec)\([\w.?]*{SCRIPT_MESSAGE}\)",
    ".hpp": rf"{SCRIPT_MESSAGE}\)?\.(?:r?find|compare|starts_with|ends_with)\(",
}


def arguments(text: str, start: int) -> str:
    """The text of a call's arguments, which begin at `start`."""
    depth = 1
    for piece in ARGUMENT_PIECE.finditer(text, start):
        depth += {"(": 1, ")": -1}.get(piece[0], 0)
        if depth == 0:
            return text[start:piece.start()]
    return text[start:]


def searches_in_c(text: str) -> Iterator[int]:
    for call in C_CALL.finditer(text):
        given = arguments(text, call.end())
        literals = LITERAL.findall(given)
        at_punctuation = literals and not any(re.search(r"\w", one) for one in literals)
        # Comparing two messages only tells whether something has changed.
        if len(C_MESSAGE.findall(LITERAL.sub("", given))) == 1 and not at_punctuation:
            yield call.start()


def complaints(path: str, text: str) -> Iterator[tuple[int, str]]:
    """Yield (line number, complaint) for a file in any of the product's languages."""
    if not path.startswith(PRODUCT) or TESTS.search(path):
        return
    suffix = path[path.rfind("."):]
    offsets = list(searches_in_c(text)) if suffix in (".c", ".h", ".hpp") else []
    if suffix in SEARCHES:
        offsets += [found.start() for found in re.finditer(SEARCHES[suffix], text)]
    allowed, _ = ALLOWED.get(path, (0, ""))
    if len(offsets) < allowed:
        yield 1, "a search of a message is gone: lower its number in tests/tidy/messages.py"
    if len(offsets) > allowed:
        yield from ((text.count("\n", 0, offset) + 1, ADVICE) for offset in offsets)


# The library's messages must suit a caller in any language. These files are exempt: the table that
# restates them, and a module whose results are shell commands by contract.
SHELL_TEXTS = ("lib/tables/reader/remedies.c", "lib/ml/dependents/")
# The commands that a file or module may name, because no function does their work.
ONLY_BY_COMMAND = {
    "lib/contents/files/": "erase|share",
    "lib/directories/folder/": "repair",
    "lib/directories/sharer/": "share|folder",  # The advice is for the user of 'meshnode share'.
    "lib/foundation/base/internal_collections.c": "connector|survey",
    "lib/routes/archive/contents.c": "clone",
    "lib/routes/relay/": "repair",
    "lib/runtime/": "connector|run",
}
C_TEXT = re.compile(r"""/\*.*?\*/|'(?:\\.|[^'\\\n])'|(?:"(?:\\.|[^"\\\n])*"[\s\\]*)+""", re.DOTALL)


def command_lines(path: str, text: str) -> Iterator[tuple[int, str]]:
    """Find sentences that name meshnode or a flag, and options that meshnode cannot restate."""
    if not path.startswith("lib/") or path.startswith(SHELL_TEXTS):
        return
    allowed = "".join(f"|meshnode {commands.replace('|', '|meshnode ')}"
                      for start, commands in ONLY_BY_COMMAND.items() if path.startswith(start))
    table = (Path(__file__).parents[2] / "lib/tables/reader/remedies.c").read_text("utf-8")
    for found in C_TEXT.finditer(text):
        joined = re.sub(r'"[\s\\]+"', "", found[0]).rstrip()
        sentence = re.sub(rf"'(?:git|pkg-config) [^']*'{allowed}", "", joined)
        number = text.count("\n", 0, found.start()) + 1
        # The other literals are arguments for Git, or comments in files.
        if not re.match('"(?!#|--format=).* ', sentence):
            continue
        if re.search(r"(?<![\w-])--[a-z]|meshnode ", sentence):
            yield number, ("a message names a flag or a command: write an option as `name`, and "
                           "restate the remedy for meshnode in remedies.c")
        for option in re.findall(r"`\w+`", sentence) if "/workcopy/" in path else ():
            if f'"{option}"' not in table:
                yield number, f"{option} has no row in remedies.c"
