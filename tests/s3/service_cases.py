# SPDX-License-Identifier: Apache-2.0
"""Cases for other providers, the versions of deleted objects, and roles. The token service is
always at the loopback endpoint."""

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


CASES = [providers, deleted_objects, web_identity, assumed_roles]
