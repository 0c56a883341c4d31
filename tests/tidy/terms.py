# SPDX-License-Identifier: Apache-2.0
"""Finds retired terms in comments, messages and the manual.

The table holds only terms that have no other common meaning. Code, `code spans` and a quoted value
that is exactly the term (some are public JSON values) are not prose, and are skipped.
"""

import re

# Pattern, and the standard term to write instead.
RETIRED = {
    r"in doubt": "unreconciled",
    r"what lives": "the live values",
    r"for ever|for good(?=[.,;:)])": "forever, or permanently",
    r"anew": "again",
    r"lets? in|let into": "admit",
    r"puts? out": "revoke",
    r"signs? of life": "heartbeat",
    r"mend(?:s|ed|ing)?": "repair",
    r"lent": "borrowed",
    r"so many(?! that)": "a noun that says what is counted",
    r"whoever": "a noun that names the subject",
    r"sleepers?": "offline node",
    r"writes? over|written over": "overwrite",
    r"changed program": "malicious client",
    r"take[sn]? back|took back": "undo, or reinstate",
    r"doors?": "admission, or module header",
    r"rulings?": "access decision",
    r"victims?": "superseded op",
    r"at hand": "current, or available",
}

SCOPE = ("include/", "lib/", "programs/", "examples/", "bindings/", "docs/", "mk/", "Makefile",
         "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "bench/results/")
# Log lines that monitoring scripts match, so their wording is kept.
KEPT = ("a newcomer is not let into",)

# A space in a term also matches a line break inside a comment.
PATTERNS = [(re.compile(r"\b(?:" + pattern.replace(" ", r"\s[\s*#]*") + r")\b", re.IGNORECASE),
             standard) for pattern, standard in RETIRED.items()]
# Most files have no retired term, and one search shows that much faster than one for each term.
ANY_TERM = re.compile(r"\b(?:" + "|".join(RETIRED).replace(" ", r"\s[\s*#]*") + r")\b")
C_PROSE = re.compile(r"""("(?:\\.|[^"\\\n])*"|/\*.*?\*/)|'(?:\\.|[^'\\\n])*'|[^"'/\n]+""",
                     re.DOTALL)
SKIPPED = re.compile(r"`[^`\n]+`|" + "|".join(map(re.escape, KEPT)))


def prose(path, text):
    """Returns the text without its code. Line numbers do not change."""
    if path.endswith((".c", ".h", ".cpp", ".hpp")):
        text = C_PROSE.sub(lambda match: match.group(1) or ";", text)
    return SKIPPED.sub(";", text)


def retired(path, text):
    """Yields (line number, complaint) for each retired term in a file."""
    if not path.startswith(SCOPE):
        return
    text = prose(path, text)
    if not ANY_TERM.search(text.lower()):
        return
    for pattern, standard in PATTERNS:
        for match in pattern.finditer(text):
            start, end = match.span()
            quoted = text[start - 1:start] == text[end:end + 1] == '"'
            # Upper-case words, such as MEND, name protocol messages.
            if not quoted and not match.group(0).isupper():
                yield (text.count("\n", 0, start) + 1,
                       f"'{' '.join(match.group(0).split())}' is a retired term: write {standard}")
