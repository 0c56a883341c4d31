# SPDX-License-Identifier: Apache-2.0
"""The commands of partition.md work, with the Debian package, Prometheus and
Chromium. Ports are replaced with free ones. The package is unpacked instead of installed, so that
no service starts; tests/packaging installs it.

"..." in an output matches any text. The commands of a block marked "repeat" run until they give
their output. Bold text must appear in the dashboard."""

import contextlib
import os
import re
import socket
import sys

import web_tools

sys.path.insert(0, str(web_tools.ROOT / "tests" / "e2e"))
from guide_shell import COMMAND, SECONDS, Shell
from support import MESHNODE, Place, main, until

STEP = re.compile(r"(?:<!-- test: ([^\n]*) -->\n)?```console\n(.*?)```|\*\*(.*?)\*\*", re.DOTALL)
PORT = re.compile(r"\b[789][17]\d\d\b")


def reserve_port(stack):
    """While this socket is bound, only a server that asks for its port gets it."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return str(holder.getsockname()[1])


def test(checks):
    api = web_tools.playwright()
    guide = (web_tools.ROOT / "tests/operate/partition.md").read_text()
    with Place("operating") as place, contextlib.ExitStack() as stack:
        ports = {port: reserve_port(stack) for port in set(PORT.findall(guide))}
        guide = PORT.sub(lambda found: ports[found[0]], guide)
        guide = guide.replace("/usr/share", place.path("usr/share"))
        shell = stack.enter_context(contextlib.closing(Shell(place, place.path("usr/bin"))))
        page = web_tools.chromium(stack.enter_context(api.sync_playwright())).new_page()
        for mark, block, bold in STEP.findall(guide):
            if bold:
                assert until(lambda text=bold: text in page.inner_text("body"), SECONDS, 0.5), (
                    bold, page.inner_text("body"))
                checks.passed += 1
            elif mark == "install":
                package = re.search(r"apt install (\S+\.deb)", block)[1]
                shell.expect("DH_OPTIONS=-pmeshnode "  # To save time.
                             f"sh '{web_tools.ROOT}/deploy/debian/build.sh' "
                             f"'{os.path.dirname(MESHNODE)}' build/deb", "", "")
                shell.expect(f"dpkg -x {package} .", "", "")
                shell.expect("command -v meshnode", place.path("usr/bin/meshnode"), "")
            else:
                for line, expected in COMMAND.findall(block):
                    shell.expect(line, expected, mark)
                    checks.passed += 1
                    if line.endswith(" ui"):
                        page.goto(shell.output.split()[0])
        checks.that(page.url.startswith("http"), "the guide opens the dashboard")


main(test)
