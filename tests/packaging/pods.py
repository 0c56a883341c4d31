# SPDX-License-Identifier: Apache-2.0
"""Runs the pods of a StatefulSet as local processes, in place of a kubelet. Each has the image as
its read-only root, its volumes, its user, its own address, and its own process namespace."""

import base64
import http.client
import os
import shlex
import signal
import subprocess
from pathlib import Path

from tools import SECONDS, attempt, run, serve_names, support

GATEWAY = "10.77.0.1"


class Cluster:
    """What the pods share: a bridge, a name server, the image and the API server's objects."""

    def __init__(self, place, networks, get, root, image):
        self.place, self.networks, self.get = place, networks, get
        self.root, self.image = root, image
        self.names = {}
        self.last_host = 1
        run("ip", "link", "add", "pods", "type", "bridge")
        run("ip", "address", "add", GATEWAY + "/24", "dev", "pods")
        run("ip", "link", "set", "pods", "up")
        serve_names(GATEWAY, self.names)
        Path(root, "etc/resolv.conf").write_text(f"nameserver {GATEWAY}\noptions ndots:5\n"
                                                 "search mesh.svc.cluster.local cluster.local\n")

    def connect(self):
        """Returns a new address, and the command that enters its network."""
        self.last_host += 1
        name, address = f"pod{self.last_host}x", f"10.77.0.{self.last_host}"
        enter = self.networks.add(name)
        run("ip", "link", "set", name, "master", "pods")
        run(*enter, "ip", "address", "add", address + "/24", "dev", name + "0")
        return address, enter

    def files(self, volume):
        """Returns the mode and the files of a volume."""
        if "configMap" in volume:
            source = volume["configMap"]
            return source["defaultMode"], self.get("configmap", source["name"])["data"]
        files = {}
        for source in volume["projected"].get("sources") or ():
            data = self.get("secret", source["secret"]["name"])["data"]
            for item in source["secret"].get("items", [{"key": key, "path": key} for key in data]):
                files[item["path"]] = base64.b64decode(data[item["key"]]).decode()
        return volume["projected"]["defaultMode"], files


class Pod:
    def __init__(self, cluster, number):
        self.cluster = cluster
        self.folder = Path(cluster.place.path(f"pod-{number}"))
        self.environment = dict(pair.split("=", 1) for pair in cluster.image["Env"])

    def prepare_volumes(self, spec):
        """Gives the volumes the layout, owners and modes that a kubelet does."""
        security = spec["securityContext"]
        data = self.folder / "data"
        if not data.exists() or security.get("fsGroupChangePolicy") != "OnRootMismatch":
            (data / "lost+found").mkdir(parents=True, exist_ok=True)
            run("chgrp", "-R", security["fsGroup"], data)
            run("chmod", "-R", "g+rwX", data)
            run("chmod", "g+s", data)
        for volume in spec["volumes"]:
            mode, files = self.cluster.files(volume)
            for name, text in files.items():
                link = self.folder / volume["name"] / name
                path = link.parent / "..data" / name
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text)
                path.chmod(mode)
                os.chown(path, 0, security["fsGroup"])
                link.unlink(missing_ok=True)
                link.symlink_to("..data/" + name)

    def start(self, stateful_set):
        spec = stateful_set["spec"]["template"]["spec"]
        root = self.cluster.root
        self.container, = spec["containers"]
        self.grace_s = spec["terminationGracePeriodSeconds"]
        self.user = [f"--setuid={spec['securityContext']['runAsUser']}",
                     f"--setgid={spec['securityContext']['runAsGroup']}"]
        self.prepare_volumes(spec)
        self.address, enter = self.cluster.connect()
        service = self.cluster.get("service", stateful_set["spec"]["serviceName"])
        assert service["spec"]["clusterIP"] == "None"
        assert service["spec"]["publishNotReadyAddresses"]
        self.listed = self.cluster.names.setdefault(
            "{name}.{namespace}.svc.cluster.local".format(**service["metadata"]), [])
        self.listed.append(self.address)

        steps = [["mount", "-o", "bind,ro", root, root]]
        mounts = [(self.folder / one["name"], one["mountPath"], one.get("readOnly"))
                  for one in self.container["volumeMounts"]]
        for source, target, read_only in [*mounts, ("/proc", "/proc", 0), ("/dev", "/dev", 0)]:
            os.makedirs(root + target, exist_ok=True)
            steps.append(["mount", "-o", "bind,ro" if read_only else "bind", str(source),
                          root + target])
        steps.append(["exec", "unshare", "--root", root, "--wd", self.cluster.image["WorkingDir"],
                      *self.user, *self.cluster.image["Entrypoint"], *self.container["args"]])
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [*enter, "unshare", "--pid", "--mount-proc", "--kill-child", "sh", "-ec",
                 "\n".join(map(shlex.join, steps))], env=self.environment, stdout=log, stderr=log)
        support.until(lambda: self.process.poll() is not None or self.probe("startup") == 200,
                      SECONDS, 0.2)
        assert self.process.poll() is None, (self.folder / "log").read_text()
        self.pid = int(run("pgrep", "--parent", self.process.pid))

    def port(self, name):
        return next(one["containerPort"] for one in self.container["ports"] if one["name"] == name)

    def probe(self, kind):
        request = self.container[kind + "Probe"]["httpGet"]
        connection = http.client.HTTPConnection(self.address, self.port(request["port"]), SECONDS)
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status
        except OSError:
            return None
        finally:
            connection.close()

    def becomes_ready(self):
        return support.until(lambda: self.probe("readiness") == 200, SECONDS, 0.2)

    def execute(self, *argv):
        return attempt("nsenter", "--target", self.pid, "--net", "--pid", "--mount", "--root",
                       "--wd", *self.user, *argv, env=self.environment)

    def stop(self):
        """Returns the exit codes of preStop and of the node."""
        hook = self.execute(*self.container["lifecycle"]["preStop"]["exec"]["command"])
        os.kill(self.pid, signal.SIGTERM)
        code = self.process.wait(self.grace_s)
        self.listed.remove(self.address)
        return hook.returncode, code
