#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Tests that a kube-apiserver accepts the Helm chart at the restricted Pod Security level, and that
the pods that it stores form a mesh and survive a rolling update and the loss of a volume."""

import contextlib
import copy
import http.client
import http.server
import json
import os
import secrets
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import threading
from pathlib import Path

from pods import Cluster, Pod
from tools import (DOWNLOADS, ROOT, SECONDS, attempt, isolate, load_image, need_root,
                   network_namespaces, run, support)

CHART = ROOT / "deploy/helm/meshnode"
NAME = "lab-meshnode"
HOST = NAME + ".mesh.svc"
SPACES = ("lab", "2026")  # YAML must not turn the second name into a number.
TOKEN = secrets.token_hex(32)
MINIMAL = {"image": {"repository": "localhost/meshnode"},
           "spaces": [{"name": name, "ticketSecret": name} for name in SPACES]}
FULL = {**MINIMAL, "image": {**MINIMAL["image"], "pullSecrets": ["pull"]},
        "http": {"enabled": True, "tokenSecret": "token", "tlsSecret": "tls", "hosts": ["a.test"],
                 "origins": ["https://a.test"]},
        "node": {"rate": 50000000, "history": "30d"}, "storage": {"className": "fast"},
        "podLabels": {"team": "a"}, "podAnnotations": {"note": "b"}, "stopSeconds": 20,
        "nodeSelector": {"disk": "ssd"}, "tolerations": [{"operator": "Exists"}]}


def install_tools():
    prefix = DOWNLOADS / "kubernetes"
    os.environ["PATH"] = f"{prefix}/bin:{os.environ['PATH']}"
    if all(map(shutil.which, ("kube-apiserver", "kubectl", "helm"))):
        return
    if not shutil.which("micromamba"):
        sys.exit("put kube-apiserver, kubectl and helm on PATH, or micromamba to install them")
    run("micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", "kubernetes-server=1.34",
        "kubernetes-client=1.34", "kubernetes-helm=4")


class Api:
    """A kube-apiserver with its etcd, and the commands that talk to it."""

    def __init__(self, place, cleanup):
        self.place = place
        self.cert, self.key = place.path("tls.crt"), place.path("tls.key")
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test",
            "-addext", f"subjectAltName=IP:127.0.0.1,DNS:{HOST}", "-keyout", self.key,
            "-out", self.cert)
        token = secrets.token_hex()
        etcd = "http://127.0.0.1:2379"
        log = cleanup.enter_context(open(place.path("api.log"), "wb"))
        for argv in (["etcd", "--data-dir", place.path("etcd"), "--listen-client-urls", etcd,
                      "--advertise-client-urls", etcd],
                     ["kube-apiserver", "--etcd-servers", etcd, "--bind-address=127.0.0.1",
                      "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                      "--tls-cert-file", self.cert, "--tls-private-key-file", self.key,
                      "--token-auth-file",
                      place.write("tokens", f"{token},test,1,system:masters\n"),
                      "--service-account-key-file", self.key,
                      "--service-account-signing-key-file", self.key,
                      "--service-account-issuer=https://127.0.0.1",
                      "--service-cluster-ip-range=10.0.0.0/24"]):
            server = cleanup.enter_context(subprocess.Popen(argv, stdout=log, stderr=log))
            cleanup.callback(server.kill)
        config = place.write("kubeconfig", json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:6443",
                                                      "certificate-authority": self.cert}}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}))
        os.chmod(config, 0o600)
        flags = ("--kubeconfig", config, "--namespace", "mesh")
        self.kubectl = ("kubectl", *flags, "--warnings-as-errors")
        self.helm = ("helm", *flags)
        assert support.until(lambda: attempt(*self.kubectl, "get", "--raw=/readyz").returncode == 0,
                             SECONDS, 3), Path(log.name).read_text()[-3000:]
        run(*self.kubectl, "create", "namespace", "mesh")
        run(*self.kubectl, "label", "namespace", "mesh",
            *(f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")))
        run(*self.kubectl, "create", "serviceaccount", "default")
        self.objects = {}

    def change(self, *words, values=None):
        """Runs helm, and returns the resulting StatefulSet."""
        run(*self.helm, *words, data=json.dumps(values))
        found = run(*self.kubectl, "get", "statefulset,service,configmap,secret,pdb", "-o", "json")
        self.objects = {(one["kind"].lower(), one["metadata"]["name"]): one
                        for one in json.loads(found)["items"]}
        return self.get("statefulset", NAME)

    def get(self, kind, name):
        return self.objects[kind, name]

    def validate(self, text):
        return attempt(*self.kubectl, "apply", "--dry-run=server", "--validate=strict", "-f", "-",
                       data=text)


def manifests(checks, api):
    def render(values, release="lab"):
        return attempt(*api.helm, "template", release, CHART, "-f", "-", data=json.dumps(values))

    run(*api.helm, "lint", "--strict", CHART, "-f", "-", data=json.dumps(FULL))
    plaintext = {"enabled": True, "tokenSecret": "token", "plaintext": True}
    for values, release in ((MINIMAL, "x" * 53), (FULL, "lab"),
                            ({**MINIMAL, "http": plaintext}, "n")):
        rendered = render(values, release)
        done = api.validate(rendered.stdout)
        checks.that(done.returncode == 0, f"{values} is valid", rendered.stderr + done.stderr)
    for wrong, message in (({"spaces": []}, "only join"), ({"image": {}}, "image.repository"),
                           ({"replica": 5}, "replica"), ({"node": {"dir": "/x"}}, "node.dir"),
                           ({"sinks": {"a": {"driver": "exec", "space": "lab"}}}, "sinks.a.nodes"),
                           ({"mailboxes": {"m": {"quota": "1GiB"}}}, "set replicas to 1"),
                           ({"encryption": {"convert": True}}, "encryption.existingSecret"),
                           ({"node": {"encrypt": True}}, "node.encrypt"),
                           ({"peers": ["no-port"]}, "peers"),
                           ({"http": {**plaintext, "plaintext": False}}, "http.tlsSecret"),
                           ({"http": {**plaintext, "tokenSecret": ""}}, "http.tokenSecret")):
        done = render({**MINIMAL, **wrong})
        checks.that(done.returncode != 0 and message in done.stderr, f"{wrong} is refused", done)


def pod_settings(checks, api):
    """The usual settings reach the pod, and values that look like numbers become strings."""
    volume, mount = {"name": "x", "emptyDir": {}}, {"name": "x", "mountPath": "/x"}
    values = {**MINIMAL, "podLabels": {"n": 20260101}, "podAnnotations": {"on": True},
              "nodeSelector": {"gpu": True}, "service": {"annotations": {"port": 443}},
              "replicas": 1, "node": {"name": "rack #2"},
              "sinks": {"a": {"driver": "exec", "space": "lab", "command": 'sh -c "a ; b"',
                              "prefix": "#", "collections": '"a b", c'}},
              "serviceAccount": {"create": True, "annotations": {"id": 7}},
              "podSecurityContext": {"runAsUser": 1000660000, "fsGroup": "auto"},
              "securityContext": {"readOnlyRootFilesystem": False},
              "extraEnv": [{"name": "N", "value": 0}], "extraVolumes": [volume],
              "coldTier": {"url": "s3://lake/hub?region=a&profile=b", "existingSecret": "lake"},
              "extraEnvFrom": [{"secretRef": {"name": "e"}}], "extraVolumeMounts": [mount],
              "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone",
                                             "whenUnsatisfiable": "DoNotSchedule"}]}
    text = run(*api.helm, "template", "lab", CHART, "-f", "-", data=json.dumps(values))
    found = {one["kind"]: one for one in json.loads(run(
        *api.kubectl, "apply", "--dry-run=server", "-o", "json", "-f", "-", data=text))["items"]}
    checks.equal({'name = "rack #2"', "command = 'sh -c \"a ; b\"'", 'prefix = "#"',
                  'collections = "a b", c', "cold_tier = s3://lake/hub?region=a&profile=b"} -
                 set(found["ConfigMap"]["data"]["meshnode.conf"].splitlines()), set(), "quotes")
    spec = found["StatefulSet"]["spec"]
    pod = spec["template"]["spec"]
    container, = pod["containers"]
    checks.equal(spec["template"]["metadata"]["labels"]["n"], "20260101", "a label")
    checks.equal(pod["serviceAccountName"], found["ServiceAccount"]["metadata"]["name"], "account")
    checks.equal([*map(pod["securityContext"].get, ("runAsUser", "fsGroup", "runAsNonRoot")),
                  container["securityContext"]["readOnlyRootFilesystem"]],
                 [1000660000, None, True, False], "the security contexts")
    checks.equal((container["env"], container["envFrom"]),
                 ([{"name": "AWS_SHARED_CREDENTIALS_FILE", "value": "/run/meshnode/s3.credentials"},
                   {"name": "N", "value": "0"}], values["extraEnvFrom"]), "the environment")
    checks.that('"path": "s3.credentials"' in json.dumps(pod["volumes"]), "the bucket's Secret")
    checks.that(volume in pod["volumes"] and mount in container["volumeMounts"], "a volume")
    checks.equal(pod["topologySpreadConstraints"][0]["labelSelector"], spec["selector"], "spread")
    checks.that("--content" in container["lifecycle"]["preStop"]["exec"]["command"], "handover")


def admission(checks, api, stateful_set):
    """Pod Security enforces its level only on pods, so submit the one that a controller would."""
    pod = {"apiVersion": "v1", "kind": "Pod", **copy.deepcopy(stateful_set["spec"]["template"])}
    pod["metadata"]["name"] = NAME + "-0"
    pod["spec"]["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": "data"}})
    done = api.validate(json.dumps(pod))
    checks.that(done.returncode == 0, "the restricted level admits the pod", done.stderr)
    del pod["spec"]["containers"][0]["securityContext"]
    checks.that("violates PodSecurity" in api.validate(json.dumps(pod)).stderr, "it is enforced")
    budget = api.get("poddisruptionbudget", NAME)["spec"]
    checks.equal(budget["maxUnavailable"], 1, "the disruption budget")
    for selector in (budget["selector"]["matchLabels"],
                     api.get("service", NAME)["spec"]["selector"],
                     api.get("service", NAME + "-peers")["spec"]["selector"]):
        checks.that(selector.items() <= pod["metadata"]["labels"].items(), "a selector matches")


def request(api, pod, method, space, key, token=TOKEN):
    """Returns the status of a request that reaches the pod under the name of the Service."""
    with contextlib.closing(http.client.HTTPConnection(HOST, pod.port("api"))) as connection:
        connection.sock = ssl.create_default_context(cafile=api.cert).wrap_socket(
            socket.create_connection((pod.address, pod.port("api")), SECONDS), server_hostname=HOST)
        connection.request(method, f"/v1/spaces/{space}/collections/notes/keys/{key}",
                           "text" if method == "PUT" else None,
                           {"Authorization": "Bearer " + token, "Content-Type": "text/plain"})
        return connection.getresponse().status


def ask(pod, command):
    return json.loads(pod.execute("meshnode", command, "--json").stdout)


def form_mesh(checks, pods, when):
    ids = [ask(pod, "id")["id"] for pod in pods]

    def links():
        return [sorted({one["id"] for one in ask(pod, "status")["peers"] if one["state"] == "live"})
                for pod in pods]

    wanted = [sorted(set(ids) - {own}) for own in ids]
    checks.that(support.until(lambda: links() == wanted, SECONDS, 1), f"a mesh {when}", links())
    return ids


def lifecycle(checks, api, founder, pods):
    for pod in pods:
        pod.start(api.get("statefulset", NAME))
    for pod in pods:
        checks.equal((pod.probe("liveness"), pod.probe("readiness")), (200, 503), "before a sync")
    # The founder never listens, so the pods can learn of each other only through DNS.
    founder.start(listen=(), peers=(f"{pods[0].address}:{pods[0].port('mesh')}",),
                  extra=("--exchange", "none"))
    checks.that(all(pod.becomes_ready() for pod in pods), "one contact makes all pods ready")
    founder.stop()
    ids = form_mesh(checks, pods, "at first")
    checks.equal(request(api, pods[0], "PUT", "lab", "k", "0" * 64), 401, "a wrong token")
    written = []

    def replace(pod, stateful_set, keep_volume=True):
        for space in SPACES:
            written.append((space, f"k{len(written)}"))
            checks.equal(request(api, pod, "PUT", *written[-1]), 200, "a write over TLS")
        checks.equal(pod.stop(), (0, 0), "preStop and the node succeed")
        if not keep_volume:
            shutil.rmtree(pod.folder / "data")
        pod.start(stateful_set)
        checks.that(pod.becomes_ready(), "the replacement becomes ready")

    before = api.get("statefulset", NAME)
    after = api.change("upgrade", "lab", CHART, "--reuse-values", "--set", "node.history=60d")
    checks.that(before["spec"]["template"] != after["spec"]["template"], "a setting rolls the pods")
    for pod in reversed(pods):
        replace(pod, after)
    checks.equal(form_mesh(checks, pods, "on new addresses"), ids, "the pods keep their identities")
    stopped = founder.json("id").one()["id"]

    def findings():
        return [one for pod in pods for one in ask(pod, "doctor")["findings"]
                if one["peer"] != stopped]

    checks.that(support.until(lambda: not findings(), SECONDS, 2),
                "doctor misses only the founder, despite a pod's own and old addresses", findings())
    replace(pods[0], api.change("rollback", "lab"), keep_volume=False)
    checks.that(form_mesh(checks, pods, "after a lost volume")[0] not in ids, "a new identity")
    checks.that(support.until(lambda: all(request(api, pod, "GET", *write) == 200
                                          for pod in pods for write in written), SECONDS, 1),
                "every pod has every write")
    for pod in pods[1:]:
        pod.stop()
    checks.equal(request(api, pods[0], "PUT", SPACES[-1], "alone"), 200, "a lone pod takes writes")
    checks.equal(pods[0].stop(), (1, 0), "preStop waits for the last space too")
    pods[0].start(before)
    checks.that(pods[0].becomes_ready(), "a pod that has synced before is ready without peers")
    pods[1].start(before)
    checks.equal(pods[0].stop(), (0, 0), "the write reaches the next pod that returns")
    pods[1].stop()


def connectors(checks, api, pod):
    """A schedule calls a webhook over TLS, with files from Secrets."""
    class Hook(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            events.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(204)
            self.end_headers()

    events = []
    server = http.server.HTTPServer(("10.77.0.1", 8443), Hook)  # The pods' private bridge.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(api.cert, api.key)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    pod.cluster.names[HOST] = ["10.77.0.1"]
    run(*api.kubectl, "create", "secret", "generic", "hook", "--from-file=hook.secret=/dev/stdin",
        data="whsec_" + TOKEN)
    pod.start(api.change("upgrade", "lab", CHART, "-f", "-", values={
        **FULL, "replicas": 1, "connectorSecrets": ["hook", "tls"],
        "sources": {"tick": {"driver": "schedule", "space": "lab", "every": "1s",
                             "collection": "ticks"}},
        "sinks": {"hook": {"driver": "webhook", "space": "lab", "collections": "ticks",
                           "url": f"https://{HOST}:8443/", "max_rejections": 1000000,
                           "ca_file": "/run/connectors/tls.crt",
                           "secret_file": "/run/connectors/hook.secret"}}}))
    checks.that(support.until(lambda: events, SECONDS), "the pod's connectors run",
                pod.execute("meshnode", "connector", "list").stdout)
    os.kill(pod.pid, signal.SIGTERM)
    checks.equal(pod.process.wait(SECONDS), 0, "and stop")


def relay(checks, api, founder, host, member):
    """One pod hosts a mailbox, through which another joins and hands over its last write."""
    def install(pod, **values):
        shutil.rmtree(pod.folder / "data")
        pod.start(api.change("upgrade", "lab", CHART, "-f", "-",
                             values={**MINIMAL, "storage": FULL["storage"], "replicas": 1,
                                     **values}))
        checks.that(pod.becomes_ready(), f"a pod with {values} becomes ready")

    install(host, spaces=[], mailboxes={"m": {"quota": "1GiB"}})
    ticket = host.execute("meshnode", "relay", "ticket", "m").stdout.strip()
    founder.run("space", "create", "far")
    founder.run("relay", "add", "far", ticket)
    for name, text in (("mailbox", ticket), ("far", founder.run("space", "invite", "far").out)):
        run(*api.kubectl, "create", "secret", "generic", name, "--from-file=ticket=/dev/stdin",
            data=text)
    founder.start(listen=(), extra=("--no-remember",))
    install(member, stopWaitsFor="relay",
            spaces=[{"name": "far", "ticketSecret": "far", "relayTicketSecret": "mailbox"}])
    member.execute("meshnode", "collection", "far", "last", "--type", "register")
    checks.equal(member.stop(), (0, 0), "preStop waits for the relay")
    checks.that(support.until(lambda: "last" in founder.run("collection", "list", "far").out,
                              SECONDS), "the write arrives")
    os.kill(host.pid, signal.SIGTERM)
    checks.equal(host.process.wait(SECONDS), 0, "the relay stops")


def encryption(checks, api, pod):
    """Converts an existing volume, changes the secret, and then starts on a new volume."""
    def upgrade(**values):
        pod.start(api.change("upgrade", "lab", CHART, "-f", "-",
                             values={**FULL, "encryption": {"cost": "minimal", **values}}))
        checks.that(ask(pod, "status")["encrypted"], f"the node is encrypted with {values}")
        found = request(api, pod, "GET", SPACES[-1], "alone")
        os.kill(pod.pid, signal.SIGTERM)
        pod.process.wait(SECONDS)
        return found

    for name in ("first", "second"):
        run(*api.kubectl, "create", "secret", "generic", name, "--from-file=secret=/dev/stdin",
            data=secrets.token_hex(32) + "\n")
    checks.equal(upgrade(existingSecret="first", convert=True), 200, "conversion keeps the data")
    upgrade(existingSecret="second", previousSecret="first")
    checks.equal(upgrade(existingSecret="second"), 200, "the new secret alone unlocks it")
    shutil.rmtree(pod.folder / "data")
    upgrade(existingSecret="second")


def test(checks):
    with contextlib.ExitStack() as cleanup:
        place = cleanup.enter_context(support.Place("chart"))
        # The user's own clusters, plugins and proxies must play no part.
        path = os.environ["PATH"]
        os.environ.clear()
        os.environ.update(PATH=path, HOME=place.folder)
        os.umask(0o022)
        buildah = load_image(place)
        api = Api(place, cleanup)
        manifests(checks, api)
        pod_settings(checks, api)
        founder = place.node("founder")
        create = (*api.kubectl, "create", "secret")
        for space in SPACES:
            founder.run("space", "create", space)
            founder.run("collection", space, "notes", "--type", "register")
            run(*create, "generic", space, "--from-file=ticket=/dev/stdin",
                data=founder.run("space", "invite", space).out)
        run(*create, "generic", "token", "--from-file=token=/dev/stdin", data=TOKEN)
        run(*create, "tls", "tls", "--cert", api.cert, "--key", api.key)
        stateful_set = api.change("install", "lab", CHART, "-f", "-", values=FULL)
        admission(checks, api, stateful_set)
        cluster = Cluster(place, cleanup.enter_context(network_namespaces.Networks()), api.get,
                          run(*buildah, "mount", "node").strip(),
                          json.loads(run(*buildah, "inspect", "node"))["OCIv1"]["config"])
        pods = [Pod(cluster, number) for number in range(stateful_set["spec"]["replicas"])]
        lifecycle(checks, api, founder, pods)
        connectors(checks, api, pods[0])
        encryption(checks, api, pods[0])
        relay(checks, api, founder, *pods[1:])
        if checks.failed:
            print((pods[0].folder / "log").read_text()[-8000:])


if __name__ == "__main__":
    need_root()
    install_tools()
    isolate()
    support.main(test)
