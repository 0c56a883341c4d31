# SPDX-License-Identifier: Apache-2.0
"""Cases for other providers, the versions of deleted objects, and roles. The token service is
always at the loopback endpoint."""

import json
import time
import urllib.parse

from s3_kit import MIB, noise, s3_servers
from s3_providers import Amazon, Backblaze, Cloudflare, Google, document, element
from s3_proxy import Response, error
from settings_cases import ID, KEYS, NO_KEYS, SECRET

ROLE = "arn:aws:iam::123456789012:role/hub"


def deleted(client, prefix=""):
    return set(client.call("deleted", prefix)[::2])


def provider(case, service):
    name = type(service).__name__
    case.proxy.rule = service
    client = case.client(url="s3://lake", AWS_REGION="eu-west-1")
    for key in "aaaaabbbbcde":
        client.put(key, key.encode())
    for key in "ce":
        service.store(key, None)
    case.equal(deleted(client), service.kept() & {*"ce"}, f"{name}: the deleted objects")
    for key in "acez":
        client.call("remove", key)
    case.equal((service.kept(), client.list()), ({*"bd"}, [("b", 1), ("d", 1)]), name)

    client.put("s3://lake/backup", b"data", "upload")
    case.equal(client.read("download", "s3://lake/backup"), b"data", f"{name}: a backup")
    case.fails("EXISTS", "another name", client.put, "s3://lake/backup", b"other", "upload")
    case.proxy.rule = lambda r: r.method == "PUT" and service.store("raced", b"1") or service(r)
    case.fails("EXISTS", "another name", client.put, "s3://lake/raced", b"2", "upload")
    case.equal(service.current("raced"), b"1", f"{name}: the winner of a race")


def providers(case):
    for kind in (Amazon, Google, Backblaze, Cloudflare):
        provider(case, kind())
    service = case.proxy.rule = Cloudflare()
    client, data = case.client(), noise(17 * MIB)
    for name, sizes in (("a", [17]), ("b?part_mib=6", [5, 6, 6])):
        client.put(f"s3://lake/{name}", data, "upload")
        case.equal((sorted(len(part) / MIB for part in service.parts.values()),
                    service.current(name[0])), (sizes, data), "parts that need not grow")
    case.equal(client.call("address", "s3://b?endpoint=https://s3.eu-1.backblazeb2.com")[1], "eu-1",
               "the region of an endpoint, to which nothing is sent")
    case.proxy.inject(error(403, "AccessDenied", "<Message>storage cap exceeded</Message>"))
    case.fails("REFUSED", "usage cap", client.put, "x", b"")

    service = Amazon()
    service.store(case.key("x"), b"secret")
    case.proxy.rule = lambda r: Response(204) if r.method == "DELETE" else service(r)
    case.fails("BUSY", "still lists versions", client.call, "remove", "x")
    case.proxy.rule = lambda _: Response(502)
    case.fails("IO", "(outage)", case.client(AWS_MAX_ATTEMPTS=1).get, "x")


def deleted_objects(case):
    bucket = case.server.create("deleted")
    bucket.enable_versioning()
    client = case.client(url="s3://deleted")
    for key in ("p/a +%", "p/twice", "p/twice", "q"):
        bucket.put(key, b"secret")
    for key in ("p/a +%", "q"):
        bucket.delete(key)
    case.proxy.rule = lambda r: error(403, "AccessDenied") if "versions" in r.query else None
    case.fails("REFUSED", "s3:ListBucketVersions", deleted, client, "p/")
    case.equal(deleted(case.client()), set(), "a bucket without versions needs no permission")
    case.proxy.inject()
    case.equal(deleted(client, "p/"), {"p/a +%"}, "only deleted objects are listed")


def web_identity(case):
    def service(request):
        if request.target != "/":
            return None
        forms.append(dict(urllib.parse.parse_qsl(request.body.decode())))
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))
        keys = element("Credentials", AccessKeyId=ID, SecretAccessKey=SECRET, Expiration=end)
        return faults.pop() if faults else document(
            "AssumeRoleWithWebIdentityResponse", element("AssumeRoleWithWebIdentityResult", keys))

    forms, faults, seconds, token = [], [Response(503)], -1, case.file("a+b&c\n")
    pod = {"AWS_ROLE_ARN": ROLE, "AWS_WEB_IDENTITY_TOKEN_FILE": token, **NO_KEYS}
    case.proxy.rule = service
    client = case.client(**pod)
    client.put("x", b"data")
    case.equal(forms, [{"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15",
                        "RoleArn": ROLE, "RoleSessionName": "meshsync",
                        "WebIdentityToken": "a+b&c"}] * 2, "the request, and its retry")
    seconds = 3600
    token.write_text("rotated")
    case.equal((client.get("x"), client.get("x"), [form["WebIdentityToken"] for form in forms[2:]]),
               (b"data", b"data", ["rotated"]), "expired keys are renewed once, with the new token")
    config = case.file(f"[profile p]\nrole_arn = other\nweb_identity_token_file = {token}\n")
    case.equal((case.client("?profile=p", AWS_CONFIG_FILE=config, **pod).get("x"),
                forms[-1]["RoleArn"]), (b"data", "other"), "a profile's web identity")
    refusal = element("ErrorResponse", element("Error", Code="ExpiredToken", Message=SECRET))
    faults.append(Response(400, refusal.encode()))
    case.fails("REFUSED", "refused the role with HTTP 400 ExpiredToken", case.client(**pod).list)
    case.fails("REFUSED", "AWS_ROLE_ARN", case.client(**pod | {"AWS_ROLE_ARN": None}).list)
    token.unlink()
    case.fails("REFUSED", "cannot read the token", case.client(**pod).list)


def assumed_roles(case):
    def client(profile):
        return case.client(f"?profile={profile}", AWS_CONFIG_FILE=config)

    config = case.file(f"[profile keys]\n{KEYS}" + "".join(
        f"[profile {name}]\nrole_arn = {ROLE}\n{source}\n" for name, source in (
            ("plain", "source_profile = keys"), ("own", f"source_profile = own\n{KEYS}"),
            ("variables", "credential_source = Environment"), ("loop", "source_profile = loop"))))
    case.fails("REFUSED", "no usable source", client("loop").list)
    # Only MinIO has a token service, which verifies the signature.
    for name in ("plain", "own", "variables") if isinstance(case.server, s3_servers.Minio) else ():
        client(name).put(name, b"data")
        case.equal("x-amz-security-token" in case.proxy.requests[-1].headers, True, name)


def container_urls(case):
    """These addresses are only judged. They never get into the environment of a client."""
    client = case.client()
    case.equal(client.call("container", "/v2/id?a=b", "https://ignored.invalid"),
               ["http://169.254.170.2/v2/id?a=b"], "the relative form comes first")
    for relative in ("3/x", ".example.invalid/", "@example.invalid/", ":81/", "/a b", "/a\r\nb"):
        case.fails("REFUSED", "starts with a slash", client.call, "container", relative, "-")
    for url in ("https://any.invalid/x", "http://localhost", "http://127.9.9.9:81/x?y",
                "http://[::1]:81/", "http://169.254.170.2/x", "http://169.254.170.23/v1",
                "http://[fd00:ec2::23]/v1", "http://[fd00:ec2:0::23]?x"):
        case.equal(client.call("container", "-", url), [url], url)
    for url in ("http://example.invalid/", "http://169.254.169.254/", "http://169.254.170.24/",
                "http://127.0.0.1.example.invalid/", "http://localhost:1@example.invalid/",
                "http://127.0.0.1@example.invalid/", "http://[::1]@example.invalid/", "http://[::1",
                "http://[fd00:ec2::24]/", "http://localhost/a b", "file:///x", "127.0.0.1/x",
                "http://"):
        case.fails("REFUSED", "loopback", client.call, "container", "-", url)


def container_role(case):
    def agent(request):
        if request.target != "/role?id=1":
            return None
        tokens.append(request.headers.get("authorization"))
        end = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))
        return faults.pop() if faults else Response(200, json.dumps(
            {"AccessKeyId": ID, "SecretAccessKey": SECRET, "Expiration": end, **more}).encode())

    def client(query="", **variables):
        return case.client(query, **NO_KEYS | variables,
                           AWS_CONTAINER_CREDENTIALS_FULL_URI=f"{case.proxy.endpoint}/role?id=1")

    tokens, faults, more, seconds, file = [], [Response(503)], {}, -1, case.file("first\n")
    case.proxy.rule = agent
    pod = client(AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=file, AWS_CONTAINER_AUTHORIZATION_TOKEN="x")
    pod.put("x", b"data")
    seconds = 3600
    file.write_text("rotated")
    case.equal((pod.get("x"), pod.get("x"), tokens),
               (b"data", b"data", ["first", "first", "rotated"]),
               "a failure is retried, and expired keys are renewed once, with the new token")
    tokens.clear()
    client(AWS_CONTAINER_AUTHORIZATION_TOKEN="Basic a").list()
    client().list()
    client(AWS_ACCESS_KEY_ID=ID, AWS_SECRET_ACCESS_KEY=SECRET).list()
    case.equal(tokens, ["Basic a", None], "the token is optional, and keys come first")
    for fault, text in ((Response(403, SECRET.encode()), "HTTP 403"),
                        (Response(200, SECRET.encode()), "JSON object"),
                        (Response(200, b"{}"), "incomplete"),
                        (Response(302, headers={"location": "/role?id=1"}), "HTTP 302")):
        faults.append(fault)
        case.fails("REFUSED", text, client().list)
    case.fails("REFUSED", "one line", client(AWS_CONTAINER_AUTHORIZATION_TOKEN="a\r\nb: c").list)
    case.fails("REFUSED", "cannot read the token",
               client(AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=case.folder / "none").list)
    if isinstance(case.server, s3_servers.Minio):
        config = case.file(f"[profile p]\nrole_arn = {ROLE}\ncredential_source = EcsContainer\n")
        client("?profile=p", AWS_CONFIG_FILE=config).list()
        case.equal("x-amz-security-token" in case.proxy.requests[-1].headers, True, "another role")
    more["Token"] = "session"
    case.proxy.rule = lambda request: agent(request) or error(400, "ExpiredToken")
    tokens.clear()
    case.fails("REFUSED", "from the container", client().list)
    case.equal((case.proxy.requests[-1].headers["x-amz-security-token"], len(tokens)),
               ("session", 2), "the session token is sent, and rejected keys are fetched again")


def single_sign_on(case):
    output = case.file(json.dumps({"Version": 1, "AccessKeyId": ID, "SecretAccessKey": SECRET}))
    sso = "sso_session = s\nsso_account_id = 1\nsso_role_name = r\n"
    files = {"AWS_CONFIG_FILE": case.file(
        f"[profile both]\n{sso}credential_process = cat {output}\n[profile only]\n{sso}{KEYS}"),
        "AWS_SHARED_CREDENTIALS_FILE": case.file("[both]\n" + KEYS.replace(SECRET, "old"))}
    case.equal(case.client("?profile=both", **files).list(), [], "the command stands in for SSO")
    case.fails("REFUSED", "needs SSO", case.client("?profile=only", **files).list)


CASES = [providers, deleted_objects, web_identity, assumed_roles, container_urls, container_role,
         single_sign_on]
