# SPDX-License-Identifier: Apache-2.0
"""What released_examples.py must know about the pages of release 0.5, beyond their code.
"PAGE:LINE" names a command, or the first line of a block. A block that no table names is run."""

RELEASE = "0.5"
UPGRADE_SECTION = "From 0.5 to 0.6"

# The examples that fail on purpose, and how their step begins in that section of upgrading.md.
BREAKS = {
    "operating:141": "New tickets expire after 24 hours",
    "relays:51": "`sync`, `storage sync` and `folder sync` exit with 1 if anything remains",
    "storage:76": "`erase SPACE` says that the erasures are complete *here*",
    "text:83": "A conflicting passage of a text reads as one side's words",
    "rollouts:41": "An alias for a version that has failed in a roll-out is refused.",
    "loading:56": "lists of floats are lists",
    "training:13": "A frozen column of integers or booleans with missing values",
    "upgrading:66": "`migrate 0.3` and `migrate 0.4-rollback` fail.",
    "upgrading:67": "`migrate 0.3` and `migrate 0.4-rollback` fail.",
}

# The pages that need more than meshnode and NumPy.
PARTS = {
    "c": "first-application installing simulation",
    "packages": "clusters integrations loading ml-loop postgresql queries rules",
    "torch": "training",
}

# The release's own scripts that follow these pages, which need several machines, a model or a
# crash at the right moment. Only their cases for the page run.
PYTEST = "-m pytest -q -p no:cacheprovider bindings/python/tests/"
SCRIPTS = {
    "versions": ("scripts", "sh", "tests/e2e/test_versions_guide.py"),
    "federated": ("scripts", "python", PYTEST + "test_federated.py::test_the_guide"),
    "cold-tier": ("packages", "sh", "tests/cold/test_guide.py"),
    "python": ("torch", "python", PYTEST + "test_docs.py::test_tutorial"),
    "datasets-and-models": ("torch", "python", PYTEST + "test_files_guide.py"),
    "semantic-search": ("torch", "python", PYTEST + "test_search_guide.py"),
    "federated-models": ("torch", "python", PYTEST + "test_federated_models.py"
                                            "::test_the_recipe_trains_a_batch_norm_model"),
    "gateway": ("torch", "sh python", "tests/gateway/test_guide.py"),
    "training-jobs": ("torch", "sh", "tests/operate/training_job.py"),
}
# Today's files replace these in the release's tree, and read the release's pages. The old ones need
# os.pidfd_open(), which some builds of Python lack, or a Hugging Face cache without a CACHEDIR.TAG.
REPLACED = ("tests/support/s3_servers.py", "tests/connect/janitor.py", "tests/runner/pidfds.py",
            "bindings/python/tests/test_files_guide.py")
# Replacements in the pages that scripts follow. A script would otherwise stop at an intended break,
# and leave the rest of its page unchecked.
EDITS = (
    # The cause of this warning is gone.
    ("docs/guides/cold-tier.md", "...only this node's key can read its cold tier...", "..."),
    # In Git, other people's pushes no longer stop a push.
    ("docs/guides/versions.md", "ben$ meshnode push images           # exits with 1\n", ""),
    ("docs/guides/versions.md", "ben$ meshnode push images   # exits with 1\nben$ git checkout",
     "ben$ git checkout"),
    # A prune spares what Git's branches need.
    ("docs/guides/versions.md", "```console\nada$ meshnode prune",
     "```console\nada$ git push origin :cleanup\nada$ meshnode prune"),
)

# The blocks that are not run, by the reason. Their meshnode commands must still parse, and their
# make goals must exist.
NOT_RUN = {
    "builds or installs software": "README:9 installing:11 cross-compiling:22 operating:13 rust:6 "
                                   "deploying:9 brokers:108 datasets-and-models:10",
    "needs systemd, containers or Kubernetes": "deploying:32 deploying:45 deploying:65 "
                                               "deploying:105 deploying:116 deploying:126 "
                                               "deploying:138",
    "needs Prometheus": "operating:87 operating:108 operating:128 operating:167 monitoring:47",
    "needs Kafka and PostgreSQL": "pipeline:37 pipeline:114 pipeline:127 pipeline:142 pipeline:154 "
                                  "pipeline:170 pipeline:177 pipeline:189 pipeline:194",
    "changes the machine's settings": "slow-links:34",
}
# The blocks that are not checked at all, by the reason.
NOT_CHECKED = {
    "needs pulsar-client": "brokers:95",
    "output or a diagram": "ml-loop:22 ml-loop:33 ml-loop:50 ml-loop:62 erasure:61 folders:89 "
                           "loading:196 networks:29 pipeline:7 profiles:40",
    "input of another program": "deploying:56 deploying:77 deploying:93 http:216 monitoring:26 "
                                "integrations:76 postgresql:15 postgresql:26 postgresql:70 "
                                "postgresql-sink:24 postgresql-sink:36",
}

# The blocks whose language the page does not give. A synopsis is one command with an optional
# part, and a mixed block shows the same step in Python and in the shell.
LANGUAGES = {
    "python": "clusters:81 encryption:28 loading:26 loading:42 postgresql:45 rollouts:72 rules:48",
    "ini": "brokers:36 triggers:74",
    "sh": "encryption:59 forecasts:8 residency:8",
    "synopsis": "lineage:42 lineage:64",
    "mixed": "tables:85 tables:113",
}
# The blocks that the reader saves.
FILES = {"connectors:13": "shop.conf", "federated:87": "task.json", "http:131": "shop.mjs",
         "triggers:15": "on_label.py", "triggers:32": "trigger.conf"}
# The settings that a fragment of a configuration is added to.
SECTIONS = {
    "brokers:36": "[sink k]\ndriver = kafka\nspace = s\nbrokers = k.example:1\ntopic = t\n",
    "triggers:74": "[sink train]\ndriver = exec\nspace = lab\n",
}
# The values that a reader would replace with their own, as regular expressions. These are the only
# changes to the code.
PLACEHOLDERS = {
    r"\b(TICKET|KEY|DEVICE|LOST_DEVICE|FOUNDER|MEMBER|SPACE|VERSION)\b": r'"$\1"',
    r"msk1\.\.\.": '"$KEY"',
    r"(?<= )1a2b(?= )": '"$DEVICE"',
    r"(AWS_\w+)=(\.\.\.|eu-west-1)": r"\1=$\1",
    r"/tmp/|/etc/meshnode/": "./",
    r"/run/keys/vault": "secret",
    r"\b(hub|relay|proxy)\.example\.(org|com)": "127.0.0.1",
}
# The commands whose exit code means "no", "different" or "there are findings".
EXIT_CODES = dict.fromkeys(("access:27", "access:38", "erasure:31", "guard:41", "history:27",
                            "operating:141", "tags:23"), 1)
# The commands whose output, as the page shows it, has values of the author's own nodes.
OWN_OUTPUT = "encryption:59 forecasts:8 residency:10"
# The pages that use these buckets of an S3 server.
BUCKETS = {"backup": "my-bucket", "clusters": "lake", "no-server": "team", "storage": "team"}


def pair(space: str, port: int = 7100) -> str:
    """The default node and the node "peer", which both run and share a new space."""
    return f"""SPACE={space}; meshnode space create {space}
        meshnode run --listen 127.0.0.1:{port}
        meshnode -d peer space join "$(meshnode space invite {space})"
        meshnode -d peer run
        meshnode -d peer wait {space} --peers 1"""


IMAGES = "mkdir -p images/val && echo 0 >images/val/0.jpg && echo 1 >images/val/1.jpg"
DATASET = "mkdir dataset && echo a >dataset/a"
SALES = r"printf 'id,total\n1,5\n' >sales.csv"
CERTIFICATE = ("openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout key.pem "
               "-out fullchain.pem && cp fullchain.pem ca.pem")

# The shell commands, one on each line, for what the prose assumes or tells the reader to do before
# a line. 'on NAME' moves to another machine, and 'stop' ends all that runs in the background.
BEFORE = {
    "README:16": IMAGES,
    "README:18": "on other",
    "README:19": "cp ../home/images.mesh .",
    "README:73": f"cmp images/val/1.jpg ../home/images/val/1.jpg\nstop; on home; {DATASET}",
    "README:74": "on other",
    "README:76": f"cmp dataset/a ../home/dataset/a\non home; {SALES}",
    "README:77": "on other",
    "first-application:10": 'cp -r "$RELEASED/examples" .',
    "installing:48": 'cp "$RELEASED/examples/hello.c" .',
    "simulation:41": 'cp "$RELEASED/examples/simulated.c" .',
    "ml-loop:8": 'cp -r "$RELEASED/examples" .; pip() { python3 -c "import sklearn"; }',
    "three-nodes:60": "kill $!; wait $!",
    "three-nodes:66": "meshnode -d c run --listen 127.0.0.1:7003",
    "access:93": """export MESHNODE_DIR=office FOUNDER=$(meshnode -d office id) FIRST=$RECOVERY
        for n in lost spare; do meshnode -d $n space join "$(meshnode space invite home)"; done
        for n in lost spare; do meshnode -d $n sync; done
        DEVICE=$(meshnode -d lost id)""",
    "access:111": "MESHNODE_DIR=spare; meshnode sync; echo $FIRST >key.txt",
    "backup:66": """rm -r new; echo passphrase >passphrase
        NO_AGENT="--batch --no-autostart --no-symkey-cache --s2k-count 65536"
        gpg() { command gpg $NO_AGENT --passphrase-file passphrase "$@"; }""",
    "backup:75": """rm -r new; head -c 32 /dev/urandom | base64 >secret
        meshnode -d old key protect --cost minimal --new-secret-file secret
        meshnode() { command meshnode --secret-file secret "$@"; }""",
    "branches:30": "export MESHNODE_DIR=node",
    "brokers:36": f"{CERTIFICATE}; echo secret >kafka.password",
    "bundle:76": "export MESHNODE_DIR=a",
    "concepts:10": "meshnode -d data space create home\n"
                   "meshnode -d data collection home notes --type register; mkdir ~/photos",
    "dashboard:17": "stop",
    "encryption:59": "on laptop; meshnode space create lab",
    "federated:92": pair("lab") + """
        meshnode access name lab paris && meshnode -d peer access name lab oslo
        meshnode wait lab --agreed --peers 1 && meshnode -d peer wait lab --agreed --peers 1
        python3 -c 'import numpy; numpy.save("rows.npy", numpy.eye(10))'""",
    "federated:96": """meshnode -d peer wait lab --agreed --peers 1
        meshnode -d peer task aggregate lab $ID &
        meshnode -d peer budget patients --epsilon 8 --delta 1e-6
        meshnode -d peer task submit lab $ID rows.npy --round 1 --budget patients""",
    "files:9": pair("lab") + "\nseq 100000 >model.bin",
    "files:25": "cmp model.bin copy.bin",
    "files:47": "stop",
    "folders:13": """meshnode space create lab; mkdir -p data/run data/reports
        for name in run/log reports/may.pdf reports/june.pdf; do echo 1 >data/$name; done
        meshnode -d peer space join "$(meshnode space invite lab)"
        meshnode -d peer run --listen 127.0.0.1:7100""",
    "folders:60": "meshnode peer add 127.0.0.1:7100",
    "folders:72": "rm -r data/run; meshnode folder sync lab",
    "folders:73": "test -e data/run/log\nrm data/reports/june.pdf; meshnode folder sync lab",
    "folders:74": "echo 2 >data/reports/may.pdf; meshnode folder sync lab",
    "forecasts:8": "meshnode space create lab",
    "guarantees:53": pair("lab") + """
        meshnode -d third space join "$(meshnode space invite lab)"
        meshnode -d third run""",
    "guard:41": "VERSION=$(meshnode history home notes 1 --json | jq -r .version | tail -n 1)",
    "http:200": CERTIFICATE,
    "lineage:42": "export MESHNODE_DIR=office; meshnode tag lab v8",
    "lineage:64": "VERSION=v3",
    "loading:76": "meshnode space create lab",
    "networks:8": "on office",
    "no-server:10": f"on ada; {IMAGES}",
    "pipeline:72": "echo host=db.example >bank.conninfo",
    "postgresql:32": "echo host=db.example >orders.conninfo",
    "postgresql:45": f"""{SALES}; meshnode space create shop
        meshnode import shop orders sales.csv --key id --infer-types
        meshnode run""",
    "postgresql-sink:8": "echo host=db.example >reports.conninfo",
    "read-keys:11": f"{IMAGES}; meshnode push images --to $TOP/disk",
    "read-keys:16": "on job; cp ../home/images.mesh .",
    "recovery:28": """meshnode -d a space create home
        meshnode -d a collection home notes --type register
        meshnode -d a put home notes greeting hello
        meshnode -d a run --listen 127.0.0.1:7100
        meshnode -d b space join "$(meshnode -d a space invite home)" && meshnode -d b sync
        head -c 65536 /dev/zero | tr '\\0' x | dd of=b/data.mdb conv=notrunc""",
    "recovery:49": """export MESHNODE_DIR=b MEMBER=$(meshnode -d a id)
        meshnode run
        until meshnode peers --json | grep -E '"state":"(syncing|live)"'; do sleep 0.1; done""",
    "recovery:65": "stop",
    "relays:15": "meshnode -d office space create lab",
    "relays:37": "on relay",
    "relays:50": "on home; ticket=$(meshnode -d office space invite lab --uses 1)",
    "relays:64": "DEVICE=$(meshnode -d laptop id)",
    "residency:8": "on berlin\nmeshnode run --listen 127.0.0.1:7100",
    "residency:13": "on paris; meshnode sync; DEVICE=$(meshnode id)",
    "rollouts:38": "export MESHNODE_DIR=node; meshnode rollout lab prod --abort",
    "rollouts:46": "meshnode tag lab v9 && meshnode rollout lab prod v9 --percent 100",
    "rules:34": """export MESHNODE_DIR=office; echo '{"required": ["dest"]}' >schema.json""",
    "security:85": """SPACE=home
        meshnode run --listen 127.0.0.1:7100
        for name in b c; do meshnode -d $name space join "$(meshnode space invite home)"; done
        meshnode -d b run
        meshnode -d c run""",
    "sharing:6": DATASET,
    "sharing:7": "on other",
    "sharing:33": "stop; on home",
    "sharing:51": "stop; seq 1000 >model.safetensors",
    "sharing:52": "on other",
    "sharing:61": f"cmp model.safetensors ../home/model.safetensors\non home; {SALES}",
    "sharing:62": "on other",
    "slow-links:6": f"{DATASET}\nmeshnode share dataset\non other",
    "storage:104": """on lost; meshnode space create lab
        meshnode storage add lab s3://team/lab && meshnode sync
        LOST_DEVICE=$(meshnode id); on new; echo $RECOVERY >key.txt""",
    "tables:62": "on cli; meshnode space create lab\n"
                 "meshnode collection lab pets --key id:i8 --columns label:str,old:i8",
    "tables:114": "meshnode collection lab people --key id:i8 --columns age:i4",
    "text:53": "meshnode space create lab",
    "triggers:42": "meshnode run --config trigger.conf",
    "triggers:100": "printf '#!/bin/sh\\n' >report.sh; chmod +x report.sh",
    "triggers:121": "echo whsec_$(head -c 32 /dev/urandom | base64) >hook.secret",
    "upgrading:65": "meshnode space create lab",
    "processes:10": "meshnode -d lab run",
}

# The same in Python, mostly for the names that a fragment uses.
LAB = "import meshsync as ms\nspace = ms.open('node', network=False).space('lab')\n"
BEFORE_IN_PYTHON = {
    "clusters:81": "import os\nos.environ['REPLICA_FOLDER'] = os.path.expanduser('~/mesh')",
    "encryption:28": "import meshsync",
    "forecasts:18": "import meshsync as ms",
    "integrations:16": "import meshsync as ms\nms.open('~/mesh').space('lab')",
    "integrations:39": "import os\nos.environ.update(MLFLOW_TRACKING_URI='runs', "
                       "MLFLOW_ALLOW_FILE_STORE='true')",
    "loading:26": """
import os, pandas
frame = pandas.DataFrame({"id": [1, 2], "label": ["cat", "dog"]})
os.mkdir("data")
frame.to_parquet("data/train-0.parquet")
for year in (2025, 2026):
    pandas.DataFrame({"shop": ["a"], "day": [year], "zip": ["007"]}).to_csv(f"{year}.csv",
                                                                            index=False)
""",
    "loading:42": "import datasets\ndataset = {'train': datasets.Dataset.from_pandas(frame)}\n"
                  "space.node.close()\n" + LAB,
    "postgresql:45": "import meshsync\nNODE_DIR = 'meshnode-data'",
    "rollouts:72": """
space = ms.open("files", network=False).space("lab")
space.files("models").write("detector/weights", b"1")
for tag in ("v7", "v8"):
    space.tag(tag)
space.alias("prod", "v7")
space.rollout("prod", "v8", percent=10)
""",
    "rules:48": LAB + """
from datetime import date
from pydantic import BaseModel, Field, FiniteFloat
from types import SimpleNamespace
trips = space.table("trips")
trip = SimpleNamespace(model_dump=lambda **options: Trip(
    day=date(2024, 1, 1), delay=None, embedding=[0.5]).model_dump(**options))
""",
    "tables:85": "table = pets",
    "tables:113": "space.table('people', {'age': 'i4'})",
    "text:12": LAB,
}
