# SPDX-License-Identifier: Apache-2.0
"""Shared code for the tests of connectors: nodes with a configuration file, the base class of the
real servers, and the packages that the tests install under build/connect-tools."""

import concurrent.futures
import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import textwrap
import threading
import time
import traceback
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path += [str(HERE.parent / name) for name in ("", "e2e", "operate", "support")]

import support  # noqa: E402
from ports import free_port  # noqa: E402
from runner.pidfds import pidfd_open  # noqa: E402
from support import MESHNODE, ROOT, converged, main, until  # noqa: E402, F401
from web_tools import installed  # noqa: E402

SEED = int(os.environ.get("MESHSYNC_SEED", "1"))
SOAK = os.environ.get("MESHSYNC_PROFILE") == "long"
WAIT_SECONDS = 180  # For anything that must happen. Only a failing test waits this long.
CLIENTS = ("standardwebhooks>=1,<2", "cloudevents>=1.11,<2", "confluent-kafka>=2.6,<3",
           "psycopg>=3.2,<4")
SANITIZER_REPORT = re.compile(r"((ERROR|WARNING): \w+Sanitizer|: runtime error:)(.*\n){1,80}")
CASE = threading.local()  # Its `nodes` are those that the thread's case has created.


def clients(*more):
    """Makes CLIENTS and further requirements importable. Returns the environment's bin folder."""
    def install(requirements, folder):
        subprocess.run([folder / "bin/pip", "install", "-q", "--no-compile",
                        "--disable-pip-version-check", *requirements], check=True)

    def create(folder):
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        install(CLIENTS, folder)

    python = f"python3.{sys.version_info.minor}"
    name = f"connect-tools/{python}"
    venv = installed(name, " ".join(CLIENTS), create)
    for requirement in more:
        installed(f"{name}/more/{requirement}", "yes", lambda _, r=requirement: install([r], venv))
    packages = f"{venv}/lib/{python}/site-packages"
    if packages not in sys.path:
        sys.path.insert(0, packages)
    return venv / "bin"


def jars(name, dependencies):
    """The class path of `dependencies`, which is part of a POM. Only Maven Central is used."""
    pom = ("<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId>"
           f"<artifactId>{name}</artifactId><version>1</version>{dependencies}</project>")

    def install(folder):
        shutil.rmtree(folder / "libs", ignore_errors=True)
        (folder / "pom.xml").write_text(pom)
        (folder / "settings.xml").write_text(
            "<settings><mirrors><mirror><id>none</id><mirrorOf>*,!central</mirrorOf>"
            f"<url>{(folder / 'none').as_uri()}</url></mirror></mirrors></settings>")
        # A site's own settings, such as a proxy, are in the one of the two files that is kept.
        replaced = "-gs" if Path("~/.m2/settings.xml").expanduser().exists() else "-s"
        subprocess.run(["mvn", "-q", "-B", replaced, "settings.xml", "-DoutputDirectory=libs",
                        "-DincludeScope=runtime", "dependency:copy-dependencies"], cwd=folder,
                       stdin=subprocess.DEVNULL, check=True)
    return f"{installed(f'connect-tools/{name}', pom, install)}/libs/*"


def tail(path, lines=15):
    return "\n".join(Path(path).read_text(errors="replace").splitlines()[-lines:])


def wait(condition, pause=0.1):
    """Calls condition until it holds; its last result. Most conditions start a process, so a long
    wait polls less often. Otherwise waiting cases would starve the others on a busy machine."""
    begin = time.monotonic()
    while not (result := condition()) and (waited := time.monotonic() - begin) < WAIT_SECONDS:
        time.sleep(max(pause, min(waited / 5, 10 * pause)))
    return result


def concurrently(checks, cases, *arguments, workers=None):
    """Runs each case(checks, *arguments) in a thread. Words on the command line select cases."""
    def run(case):
        begin, CASE.nodes = time.monotonic(), []
        try:
            case(checks, *arguments)
        except Exception:
            checks.that(False, case.__name__, traceback.format_exc())
        for node in CASE.nodes:  # It would restart its drivers until the last case ends.
            node.kill()
        print(f"{case.__name__}: {time.monotonic() - begin:.1f} s", flush=True)

    chosen = [case for case in cases if any(word in case.__name__ for word in sys.argv[1:] or [""])]
    with concurrent.futures.ThreadPoolExecutor(workers or len(chosen) or 1) as pool:
        list(pool.map(run, chosen))


def section(role, name, settings=(), **more):
    """The text of a connector's section: on space "s" and with quick retries, unless overridden.
    A value of None omits its key."""
    keys = {"space": "s", "retry_min": "50ms", "retry_max": "500ms", **dict(settings), **more}
    return f"[{role} {name}]\n" + "".join(
        f"{key} = {value}\n" for key, value in keys.items() if value is not None)


class Node(support.Node):
    """A node that runs with a configuration file, on the same port after each restart."""

    START_SECONDS = WAIT_SECONDS  # It first runs each driver, to check its settings.

    def __init__(self, place, name):
        super().__init__(place.path(name))
        self.place = place
        self.config = self.folder + ".conf"
        self.listen = f"127.0.0.1:{free_port()}"
        self.peers = []
        self.configure()
        getattr(CASE, "nodes", []).append(self)

    def configure(self, *sections):
        Path(self.config).write_text("\n".join(map(textwrap.dedent, sections)) or "[node]\n")
        return self

    def start(self, listen=None, peers=None, extra=()):
        if not super().start([self.listen] if listen is None else listen,
                             self.peers if peers is None else peers,
                             ("--config", self.config, *extra)):
            raise RuntimeError(f"the node did not start:\n{tail(self.log)}")
        self.place.adopt(self.process)
        return self

    def restart(self):
        self.kill()
        return self.start()

    def must(self, *words, **more):
        """Like json(), but the command must succeed."""
        answer = self.json(*words, **{"seconds": WAIT_SECONDS, **more})
        if answer.code != 0:
            raise RuntimeError(f"meshnode {words}: {answer}")
        return answer

    def spawn(self, *words):
        """A command that keeps running, with its output in a pipe."""
        return self.place.adopt(subprocess.Popen([self.program, "-d", self.folder, *words],
                                                 stdin=subprocess.DEVNULL, stdout=subprocess.PIPE))

    def join(self, other, space="s"):
        """Joins the space of another node, and dials that node from the next start on."""
        self.must("space", "join", "-", data=other.must("space", "invite", space).one()["ticket"])
        self.peers.append(other.listen)
        return self

    def values(self, collection, space="s"):
        """Keys and values of a collection; empty if it does not exist."""
        return {str(row["key"]): row.get("value")
                for row in self.json("scan", space, collection).lines()}

    def connector(self, name):
        """The line of `connector list` for NAME or ROLE/NAME, or {}."""
        return next((line for line in self.json("connector", "list").lines()
                     if name in (line["name"], f"{line['role']}/{line['name']}")), {})

    def wait_state(self, name, state):
        """The connector's line, once it has this state."""
        def reached():
            line = self.connector(name)
            return line.get("state") == state and line
        if line := wait(reached):
            return line
        raise RuntimeError(f"{name} is not {state}: {self.connector(name)}\n{tail(self.log)}")

    def dead_letters(self, name):
        return self.must("connector", "dead-letters", name).lines()

    def kill_driver(self, name):
        """Whether there was a driver to kill."""
        pid = self.connector(name).get("pid")
        with contextlib.suppress(ProcessLookupError):
            if pid:
                os.kill(pid, signal.SIGKILL)
                return True
        return False


class Place(support.Place):
    """A temporary folder whose processes end with it, even if the test is killed."""

    def __init__(self, name):
        super().__init__(name)
        os.chmod(self.folder, 0o711)  # Some servers refuse to run as root.
        self.socket, other = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with other:
            self.janitor = subprocess.Popen([sys.executable, "-S", HERE / "janitor.py",
                                             self.folder], stdin=other, start_new_session=True)

    def __exit__(self, *_):
        for node in self.nodes:
            node.kill()
        # A driver that a sanitizer aborts is restarted, so only the log shows it.
        logs = [path.read_text(errors="replace") for path in Path(self.folder).glob("*.log")
                if path.exists()]
        self.socket.close()
        self.janitor.wait()
        for report in filter(None, map(SANITIZER_REPORT.search, logs)):
            raise RuntimeError(report[0])

    def adopt(self, process, number=signal.SIGKILL):
        """Has the signal sent to the process when the place ends."""
        descriptor = pidfd_open(process.pid)
        socket.send_fds(self.socket, [bytes([number])], [descriptor])
        os.close(descriptor)
        return process

    def node(self, name, space="s"):
        """An initialized node that is not running, with a new space unless that is None."""
        node = Node(self, name)
        self.nodes.append(node)
        node.must("init")
        if space:
            node.must("space", "create", space)
        return node

    def certificate(self, name):
        """Paths of a self-signed certificate for 127.0.0.1 with this common name, and its key."""
        paths = self.path(name + ".crt"), self.path(name + ".key")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj", f"/CN={name}",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-out", paths[0], "-keyout",
                        paths[1]], check=True, capture_output=True)
        return paths


class Server:
    """A server process on loopback. It keeps its port and folder across restarts. A subclass
    defines argv(), and may refine ready() and add arguments of Popen to self.options."""

    END_SIGNAL = signal.SIGKILL  # Ends the server at once, and leaves nothing outside its folder.
    STOP_SIGNAL = signal.SIGTERM

    def __init__(self, place):
        self.place = place
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.folder = place.path(f"{type(self).__name__.lower()}-{self.port}")
        self.log = self.folder + ".log"
        self.options = {"cwd": self.folder, "stdin": subprocess.DEVNULL}
        self.process = None
        os.mkdir(self.folder)

    def argv(self):
        raise NotImplementedError

    def ready(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def write(self, name, text):
        Path(self.folder, name).write_text(text)
        return os.path.join(self.folder, name)

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([str(word) for word in self.argv()], stdout=log,
                                            stderr=log, start_new_session=True, **self.options)
        self.place.adopt(self.process, self.END_SIGNAL)
        settled = until(lambda: self.process.poll() is not None or self.ready(), 600, 0.1)
        if not settled or self.process.poll() is not None:
            raise RuntimeError(f"{type(self).__name__} did not start:\n{tail(self.log)}")
        return self

    def end(self, number):
        if self.process is not None:
            self.process.send_signal(number)
            self.process.wait(WAIT_SECONDS)
            self.process = None

    def stop(self):
        self.end(self.STOP_SIGNAL)

    def kill(self):
        self.end(self.END_SIGNAL)

    def restart(self):
        """A crash and the recovery from it."""
        self.kill()
        return self.start()
