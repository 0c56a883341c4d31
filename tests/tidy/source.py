# SPDX-License-Identifier: Apache-2.0
"""A source file as the gates of tidy.py see it: its lines, and its code without comments."""

import functools
import re
from pathlib import Path

# The build defines the layers, because it gives each one its include paths.
LAYERS = re.search(r"^LAYERS := (.*)", (Path(__file__).parents[2] / "mk/compile.mk").read_text(),
                   re.MULTILINE)[1].split()
INCLUDE = re.compile(r'^\s*#\s*include\s*([<"])([^>"]+)[>"]')
COMPOUND = re.compile(r"[=,(&]\s*\(\s*(?:const\s+)?(?:struct\s+)?\w+\s*(?:\[\w*\])?\s*\)$|"
                      r"\breturn\s*\(\s*(?:struct\s+)?\w+\s*\)$")
COMMENT_OR_LITERAL = re.compile(r"""/\*.*?(?:\*/|\Z)|//[^\n]*|"(?:\\.|[^"\\\n])*["\n]|"""
                                r"""'(?:\\.|[^'\\\n])*['\n]""", re.DOTALL)


def include_name(path):
    """The name by which other files include a file of lib/, or None outside lib/."""
    root, *parts = path.split("/")
    if root != "lib" or len(parts) < 2:
        return None
    return "/".join(parts[1:] if parts[0] in LAYERS else parts)


def module_of(path):
    """The module of lib/ that has the file, such as 'base' or 'ml', or None outside lib/."""
    name = include_name(path)
    return name and name.split("/")[0]


class Source:
    def __init__(self, path, text):
        self.path = path
        self.text = text
        self.lines = text.splitlines()
        self.is_c = path.endswith((".c", ".h"))
        self.code = blank(text).splitlines() if self.is_c else []

    def folder(self):
        return module_of(self.path)

    def find_in_code(self, pattern):
        """(line number, match) of each match outside comments and strings."""
        return find(pattern, "\n".join(self.code))

    def includes(self):
        """(line number, '<' or '"', header) of each #include that is not in a comment."""
        found = []
        for number, line in enumerate(self.lines, 1):
            match = "include" in line and INCLUDE.match(line)
            if match and self.code[number - 1].lstrip().startswith("#"):
                found.append((number, match.group(1), match.group(2)))
        return found

    def functions(self):
        """Every function defined here, in order."""
        found = []
        for number, line in enumerate(self.code, 1):
            if line != "{":
                continue
            end = number
            while end < len(self.code) and not self.code[end - 1].startswith("}"):
                end += 1
            signature = self.signature_before(number)
            if "(" in signature:
                found.append(Function(signature, number, self.code[number - 1:end]))
        return found

    def signature_before(self, number):
        """The text in front of the '{' on its own line, back to the end of what came before."""
        parts = []
        at = number - 2
        while at >= 0:
            line = self.code[at].rstrip()
            if not line or line.endswith((";", "}", "\\")) or line.startswith("#"):
                break
            parts.insert(0, line.strip())
            at -= 1
        return " ".join(parts)


class Function:
    def __init__(self, signature, line, body):
        self.signature = signature
        self.line = line
        self.body = body

    def name(self):
        match = re.search(r"(\w+)\s*\(", re.sub(r"__attribute__\s*\(\(.*?\)\)", "", self.signature))
        return match.group(1) if match else "?"

    def parameters(self):
        """The parameters as text. Of a function that returns a function pointer: of that."""
        start = self.signature.find("(")
        depth = 0
        found = [""]
        for char in self.signature[start:]:
            if char == "(":
                depth += 1
                if depth == 1:
                    continue
            elif char == ")":
                depth -= 1
                if depth == 0:
                    break
            if char == "," and depth == 1:
                found.append("")
            else:
                found[-1] += char
        found = [text.strip() for text in found]
        return [] if found in ([""], ["void"]) else found

    def levels(self):
        """How deep blocks are nested in the body; initialisers are not blocks."""
        depth = deepest = 0
        stack = []
        text = "\n".join(self.body)
        for brace in re.finditer("[{}]", text):
            at, char = brace.start(), brace[0]
            if char == "{":
                before = text[:at].rstrip()[-1:]
                # "(struct x){" is a value; after "if (x) {" and "else {" a block begins.
                is_block = before not in ("=", ",", "{", "(") and not (
                    before == ")" and COMPOUND.search(text[text.rfind(";", 0, at) + 1:at].rstrip()))
                stack.append(is_block)
                depth += is_block
                deepest = max(deepest, depth)
            elif char == "}" and stack:
                depth -= stack.pop()
        return max(0, deepest - 1)


def find(pattern, text):
    """Yields (line number, match). One search of the text is faster than one for each line."""
    number, at = 1, 0
    for match in re.finditer(pattern, text):
        number += text.count("\n", at, match.start())
        at = match.start()
        yield number, match


def blank(text):
    """The text with the content of comments, strings and characters replaced by spaces."""
    return COMMENT_OR_LITERAL.sub(blank_token, text)


def blank_token(match):
    token = match[0]
    spaces = "\n".join(" " * len(line) for line in token.split("\n"))
    if token.startswith("//"):
        return "//" + spaces[2:]  # Kept for the gate that rejects this kind of comment.
    return spaces if token.startswith("/*") else token[0] + spaces[1:-1] + token[-1]


@functools.cache
def load(path):
    with open(path, encoding="utf-8") as file:
        return Source(path, file.read())
