# SPDX-License-Identifier: Apache-2.0
"""Cases for signatures, addresses, credentials, TLS and proxies. Addresses at AWS are only
computed. Every request goes to loopback, and names under .invalid go to a proxy there."""

import calendar
import email.utils
import glob
import json
import subprocess
import time

from s3_kit import s3_servers
from s3_proxy import Proxy, error

ID, SECRET = s3_servers.ACCESS_KEY, s3_servers.SECRET_KEY
KEYS = f"aws_access_key_id = {ID}\naws_secret_access_key = {SECRET}\n"
NO_KEYS = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
NO_PLACE = dict.fromkeys(("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_REGION",
                          "AWS_DEFAULT_REGION"))


def signatures(case):
    """The four examples of "Signature Calculations for the Authorization Header" in the S3 API
    reference."""
    empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
    client, now = case.client(), "20130524T000000Z"
    for method, path, payload, more, signature in (
            ("GET", "/test.txt", empty, ("range", "bytes=0-9"),
             "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"),
            ("PUT", "/test$file.text",
             "44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072",
             ("date", "Fri, 24 May 2013 00:00:00 GMT", "x-amz-storage-class", "REDUCED_REDUNDANCY"),
             "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"),
            ("GET", "/", empty, ("?lifecycle", ""),
             "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"),
            ("GET", "/", empty, ("?prefix", "J", "?max-keys", "2"),
             "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")):
        header, = client.call("sign", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", method, path,
                              payload, now, "x-amz-date", now, "x-amz-content-sha256", payload,
                              "host", "examplebucket.s3.amazonaws.com", *more)
        case.equal(header.rpartition("Signature=")[2], signature, f"{method} {path}")


def addresses(case):
    config = case.file("[profile a]\nregion = eu-west-3\nendpoint_url = https://a.invalid:443/x/\n"
                       "[profile b]\nservices = s\ns3 =\n  addressing_style = virtual\n"
                       "  region = ignored\n"
                       "[services s]\ns3 =\n  endpoint_url = http://b.invalid\n")
    client = case.client(f"?endpoint={case.proxy.endpoint}", AWS_CONFIG_FILE=config, **NO_PLACE)
    for url, wanted in (
            ("abc/k", "https://abc.s3.us-east-1.amazonaws.com/k us-east-1"),
            ("a.b/k?region=eu-west-1", "https://s3.eu-west-1.amazonaws.com/a.b/k eu-west-1"),
            ("abc?region=cn-north-1", "https://abc.s3.cn-north-1.amazonaws.com.cn/ cn-north-1"),
            ("abc?addressing=path", "https://s3.us-east-1.amazonaws.com/abc us-east-1"),
            ("abc/a b//../%3F+?endpoint=http://[::1]:9",
             "http://[::1]:9/abc/a%20b//../%3F%2B us-east-1"),
            ("abc/k?profile=a", "https://a.invalid/x/abc/k eu-west-3"),
            ("abc/k?profile=b", "http://abc.b.invalid/k us-east-1")):
        case.equal(" ".join(client.call("address", f"s3://{url}")), wanted, url)
    for url, text in ((f"id:{SECRET}@abc/k", "credentials"), (f"id:a/{SECRET}@abc", "credentials"),
                      (f"abc?secret_key={SECRET}", "takes only"), ("/k", "bucket name"),
                      (f"abc?endpoint=http://id:{SECRET}@a.invalid", "credentials"),
                      ("abc?endpoint=a.invalid", "form"), ("abc?region=a/b", "eu-west-1"),
                      ("abc?region=a&region=b", "once"), ("abc/100%", "%25"),
                      ("abc?timeout=0", "1s"), ("abc?addressing=dns", "virtual"),
                      ("abc?addressing=virtual&endpoint=http://127.0.0.1", "host name")):
        case.fails("INVALID", text, client.call, "address", f"s3://{url}")
    case.fails("REFUSED", "does not exist", client.call, "address", "s3://abc?profile=c")
    client = case.client(AWS_CONFIG_FILE=config, AWS_PROFILE="a", AWS_DEFAULT_REGION="second",
                         AWS_ENDPOINT_URL="http://127.0.0.1:9")
    case.equal(client.call("address", "s3://abc"), [f"{case.proxy.endpoint}/abc", "us-east-1"],
               "variables take precedence over the profile")
    case.equal(case.proxy.requests, [], "nothing was sent")


def credential_files(case):
    case.fails("REFUSED", "no S3 credentials", case.client(**NO_KEYS).list)
    case.fails("REFUSED", "incomplete", case.client(AWS_SECRET_ACCESS_KEY=None).list)
    case.fails("REFUSED", "malformed", case.client(AWS_SESSION_TOKEN=f"{SECRET}\r\nx: y").list)
    case.fails("REFUSED", "readable", case.client(AWS_CONFIG_FILE=case.folder).list)
    case.equal(case.proxy.requests, [], "nothing is sent without credentials")
    case.fails("REFUSED", "AWS_* variables", case.client(AWS_SECRET_ACCESS_KEY="wrong").list)
    path = case.folder / ".aws/credentials"
    path.parent.mkdir()
    path.write_text("[default]\n" + KEYS.replace(SECRET, "old"))
    client = case.client(AWS_SHARED_CREDENTIALS_FILE=None, **NO_KEYS)
    case.fails("REFUSED", "credentials file", client.list)
    path.write_text(f"# New keys.\n[default]\n{KEYS}[other]\naws_access_key_id = x\n",
                    newline="\r\n")
    case.equal(client.list(), [], "a changed file is read again")
    config = case.file(f"[profile a]\n{KEYS}[profile role]\nrole_arn = r\n{KEYS}")
    case.equal(case.client("?profile=a", AWS_CONFIG_FILE=config, AWS_SECRET_ACCESS_KEY="x").list(),
               [], "the URL's profile takes precedence over variables")
    case.fails("REFUSED", "role", case.client("?profile=role", AWS_CONFIG_FILE=config).list)
    case.proxy.inject(error(400, "ExpiredToken"))
    case.fails("REFUSED", "renew", case.client(AWS_SESSION_TOKEN="t" * 2000).list)
    headers = case.proxy.requests[-1].headers
    case.equal((headers["x-amz-security-token"], "security-token" in headers["authorization"]),
               ("t" * 2000, True), "a session token is sent and signed")


def credential_commands(case):
    def prints(**more):
        output.write_text(json.dumps({"Version": 1, "AccessKeyId": ID, "SecretAccessKey": SECRET,
                                      **more}))

    def runs_after_two_calls():
        runs.write_text("")
        client.list()
        client.list()
        return len(runs.read_text())

    output, runs = case.file(""), case.file("")
    config = case.file(f"[default]\ncredential_process = echo >>{runs}; cat {output} >&2; "
                       f"cat {output}\n")
    client = case.client(AWS_CONFIG_FILE=config, **NO_KEYS)
    for broken in ({"Version": 2}, {"Expiration": "soon"}, {"AccessKeyId": 5}):
        prints(**broken)
        case.fails("REFUSED", "must print", client.list)
    prints(Expiration="2001-01-01T00:00:00+00:00")
    case.equal(runs_after_two_calls(), 2, "expired credentials are renewed")
    prints(Expiration="2999-01-01T00:00:00Z")
    case.equal(runs_after_two_calls(), 1, "current credentials are kept")
    case.proxy.inject(error(400, "ExpiredToken"))
    case.equal(runs_after_two_calls(), 1, "rejected credentials are renewed")
    for command, text in ((f"cat {output}; exit 3", "exit code 3"), ("yes", "64 KiB")):
        config.write_text(f"[default]\ncredential_process = {command}\n")
        case.fails("REFUSED", text, client.list)


def clock_and_region(case):
    def ahead(request):
        now = time.time() + 86400
        signed = calendar.timegm(time.strptime(request.headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))
        return (error(404, "NoSuchKey") if abs(signed - now) < 900 else
                error(403, "RequestTimeTooSkewed", date=email.utils.formatdate(now, usegmt=True)))

    client = case.client(AWS_MAX_ATTEMPTS=1)
    case.proxy.rule = ahead
    case.fails("NOT_FOUND", "", client.get, "x")
    case.proxy.inject()
    case.equal(client.list(), [], "the real server's refusal corrects the clock again")
    for answer in (error(301, "PermanentRedirect", x_amz_bucket_region="us-east-1"),
                   error(400, "AuthorizationHeaderMalformed", "<Region>us-east-1</Region>")):
        case.proxy.rule = lambda r, a=answer: a if "/far/" in r.headers["authorization"] else None
        client = case.client("?region=far", AWS_MAX_ATTEMPTS=1)
        case.equal((client.list(), client.list(), client.counters()["requests"]), ([], [], 3),
                   "the bucket's region is adopted once")
    case.proxy.inject(error(307, "TemporaryRedirect", location=case.server.endpoint + "/bucket"))
    case.fails("IO", "HTTP 307", client.list)


def routes(case):
    def round_trip(client, name):
        client.put(name, name.encode())
        case.equal((client.get(name), case.server.get(case.key(name))), (name.encode(),) * 2, name)

    def certify(*clock):
        files = case.file(""), case.file("")
        subprocess.run([*clock, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3", "-addext",
                        "subjectAltName=IP:127.0.0.1,DNS:s3.invalid", "-out", files[0],
                        "-keyout", files[1]], check=True, capture_output=True)
        return files

    certificate = certify()
    tls = case.enter_context(Proxy(case.server.port, certificate))
    tunnel = case.enter_context(Proxy(tls.port))
    case.fails("IO", "AWS_CA_BUNDLE", case.client(f"?endpoint={tls.endpoint}").list)
    round_trip(case.client(f"?endpoint={tls.endpoint}", AWS_CA_BUNDLE=certificate[0],
                           https_proxy=tunnel.endpoint, no_proxy=None, NO_PROXY=None), "tls")
    case.equal(tunnel.requests, [], "loopback needs no proxy")
    for offset in "-1y", "+1y":  # The issuer has the other clock, since ASan allows no faketime.
        library, = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        untimely = certify("env", f"LD_PRELOAD={library}", f"FAKETIME={offset}")
        server = case.enter_context(Proxy(case.server.port, untimely))
        case.fails("IO", "this machine's clock",
                   case.client(f"?endpoint={server.endpoint}", AWS_CA_BUNDLE=untimely[0]).list)
    round_trip(case.client("?endpoint=https://s3.invalid", AWS_CA_BUNDLE=certificate[0],
                           https_proxy=tunnel.endpoint), "tunnel")
    round_trip(case.client("?endpoint=http://s3.invalid", http_proxy=case.proxy.endpoint), "proxy")
    round_trip(case.client(f"?endpoint=http://localhost:{case.proxy.port}&addressing=virtual"),
               "virtual")
    case.equal(case.proxy.requests[-1].target, "/routes/virtual", "the bucket is in the host")


CASES = [signatures, addresses, credential_files, credential_commands, clock_and_region, routes]
