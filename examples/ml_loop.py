# SPDX-License-Identifier: Apache-2.0
"""Three nodes catch a bad batch: quarantine, drift, a failed roll-out, and lineage.

Needs scikit-learn, which includes the data: Breast Cancer Wisconsin (Diagnostic), by W. Wolberg,
W. N. Street and O. Mangasarian. The optional argument is the second batch's magnification error.
"""

import sys
import tempfile

import numpy as np
from sklearn.datasets import load_breast_cancer
from sklearn.linear_model import LogisticRegression

import meshsync as ms

FEATURES = ["radius", "texture", "perimeter", "area"]  # The first four of the data set.
X, BENIGN = load_breast_cancer(return_X_y=True)
FIRST, SECOND, HELD_OUT = np.split(np.random.default_rng(0).permutation(len(X)), [150, 450])


class CheckError(Exception):
    pass


def ingest(space, name, rows, zoom=1.0):
    columns = dict(zip(FEATURES, (X[rows, :4] * [zoom, 1, zoom, zoom**2]).T, strict=True))
    space.table("samples").load({"id": list(map(str, rows)), "benign": BENIGN[rows], **columns},
                                key="id", job="ingest", inputs=[name])


def train(space, tag):
    models = space.table("models")
    space.tag(f"data-{tag}")
    with space.at(f"data-{tag}") as data:
        rows = list(data["samples"].values())  # Reads skip the quarantined rows.
        fit = LogisticRegression(solver="newton-cholesky").fit(
            [[row[name] for name in FEATURES] for row in rows], [row["benign"] for row in rows])
        with space.txn(job="train", run=tag, inputs=[data["samples"]]):
            models["classifier"] = {"weights": fit.coef_[0].tolist(), "bias": fit.intercept_.item()}
    space.tag(tag)


def deploy(space, name):
    """Load this device's model and check it. An exception in a trial reports a failure."""
    with space.trial("prod") as snapshot:
        model = snapshot["models"]["classifier"]
        predicted = X[HELD_OUT, :4] @ model["weights"] + model["bias"] > 0
        accuracy = np.mean(predicted == BENIGN[HELD_OUT])
        if accuracy < 0.85:
            raise CheckError(f"accuracy {accuracy:.0%}")
        print(f"{name} serves {snapshot.tag} with accuracy {accuracy:.0%}")


def loop(office, clinic, van_folder, zoom):
    ingest(clinic, "batch-1", FIRST)
    office.wait(clinic.version)
    train(office, "v1")
    office.alias("prod", "v1")
    ticket = office.invite()
    with ms.open(van_folder) as node:
        node.join(ticket, wait=30).name_device("van")
        node.space("lab").wait(office.version)

    # The van is offline and misses the new rules. Otherwise it would refuse the batch itself.
    office.set_rules("samples", {"properties": {"radius": {"minimum": 5, "maximum": 30}}})
    with ms.open(van_folder, network=False) as node:
        ingest(node.space("lab"), "batch-2", SECOND, zoom)

    with ms.open(van_folder) as node:
        van = node.join(ticket, wait=30)
        office.wait(van.version)
        hidden = office.quarantine("samples")
        print(f"1. Quarantine\n{len(hidden)} of {len(SECOND)} new rows break the rules")
        for row in hidden[:1]:
            print(f"sample {row.key}: {row.reason}")

        print("\n2. Drift")
        with office.at("v1") as before:
            print(ms.drift(before.profile("samples"), office.profile("samples"), threshold=0.2))

        print("\n3. Roll-out")
        train(office, "v2")
        office.rollout("prod", "v2", devices=["clinic"])
        for name, space in (("van", van), ("clinic", clinic)):
            space.wait(office.version)
            try:
                deploy(space, name)
            except CheckError as error:
                print(f"{name} rejects its new model: {error}")
                deploy(space, name)
        office.wait(clinic.version)
        print("the roll-out is", office.rollout("prod").state)

        print("\n4. Lineage")
        old, new = (van.upstream("models", at=tag) for tag in ("v1", "v2"))
        print(new)
        for step in new:
            if step not in old and step.job == "ingest":
                print(f"new in v2: {step.input}, from {step.device_name}")


def main(zoom=2.0):
    with (tempfile.TemporaryDirectory() as folder,
          ms.open(f"{folder}/office", listen="127.0.0.1:0") as first,
          ms.open(f"{folder}/clinic") as second):
        office = first.space("lab")
        office.name_device("office")
        clinic = second.join(office.invite(), wait=30)
        clinic.name_device("clinic")
        loop(office, clinic, f"{folder}/van", zoom)


if __name__ == "__main__":
    main(*map(float, sys.argv[1:]))
