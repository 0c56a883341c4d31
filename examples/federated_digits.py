# SPDX-License-Identifier: Apache-2.0
"""Five nodes train a digit classifier together, without showing each other images or updates.

    pip install scikit-learn
    python examples/federated_digits.py              # federated averaging, with dropouts
    python examples/federated_digits.py --epsilon 4  # differentially private gradient descent

Each site would be a machine of its own. Here each is a thread with a node on the loopback network.
The data is scikit-learn's copy of E. Alpaydin's UCI handwritten digits.
"""

import argparse
import contextlib
import tempfile
from concurrent.futures import ThreadPoolExecutor

import numpy as np
from sklearn.datasets import load_digits

import meshsync as ms

NAMES = ["paris", "oslo", "rome", "lima", "pune"]
SIZE = 65 * 10  # Logistic regression: 64 pixels and a bias, for each digit.
TIMEOUT_S = 60


def split_digits():
    """Return a test set, and a training set for each site that has mostly two of the digits."""
    pixels, labels = load_digits(return_X_y=True)
    images = np.c_[pixels / 16 - 0.3, np.ones(len(labels))]
    draw = np.random.default_rng(0).random((3, len(labels)))
    site = np.where(draw[0] < 0.9, labels // 2, (draw[1] * 5).astype(int))
    site[draw[2] < 0.2] = -1
    return [(images[site == i], labels[site == i]) for i in range(-1, 5)]


def errors(model, images, labels):
    scores = images @ model.reshape(65, 10)
    odds = np.exp(scores - scores.max(axis=1, keepdims=True))
    return odds / odds.sum(axis=1, keepdims=True) - np.eye(10)[labels]


def train(model, images, labels, steps=10):
    for _ in range(steps):
        model = model - (images.T @ errors(model, images, labels)).ravel() / len(labels)
    return model


def accuracy(model, images, labels):
    return np.mean((images @ model.reshape(65, 10)).argmax(axis=1) == labels)


def average(task, site, images, labels):
    """Federated averaging. Each site misses every seventh round."""
    model = np.zeros(SIZE)
    for step in task.steps(timeout=TIMEOUT_S):
        if step.open and step.round % 7 != site:
            step.submit(train(model, images, labels) - model, weight=len(labels))
        model += step.result().mean
    return model


def descend(task, site, images, labels):
    """Private gradient descent. Each image has its own row, so the guarantee is for one image."""
    model = np.zeros(SIZE)
    for step in task.steps(timeout=TIMEOUT_S):
        if step.open:
            gradients = images[:, :, None] * errors(model, images, labels)[:, None, :]
            step.submit(gradients.reshape(-1, SIZE))
        model -= 6 * step.result().mean
    return model


def connect(stack):
    """Return one space as each of five new nodes sees it."""
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    nodes = [stack.enter_context(ms.open(f"{folder}/{name}", listen="127.0.0.1:0", lan=False))
             for name in NAMES]
    first = nodes[0].space("lab")
    spaces = [first, *(node.join(first.invite(), wait=TIMEOUT_S) for node in nodes[1:])]
    for space, name in zip(spaces, NAMES, strict=True):
        space.name_device(name)
        first.wait(space.version, timeout=TIMEOUT_S)
    return spaces


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--epsilon", type=float, help="add noise for differential privacy")
    args = parser.parse_args()
    private = args.epsilon is not None
    test, *data = split_digits()
    for name, own in zip(NAMES, data, strict=True):
        alone = train(np.zeros(SIZE), *own, steps=10 * args.rounds)
        print(f"{name} alone, {len(own[1])} images: {accuracy(alone, *test):.1%}")

    # The nodes close first, which ends the threads after an error or Ctrl-C.
    with ThreadPoolExecutor(7) as pool, contextlib.ExitStack() as stack:
        spaces = connect(stack)
        settings = ({"clip": 1, "epsilon": args.epsilon, "delta": 1e-6} if private
                    else {"clip": 10, "minimum": 4, "wait": 0.2})
        task_id = spaces[0].create_task("digits", size=SIZE, rounds=args.rounds, contributors=NAMES,
                                        aggregators=["paris", "oslo"], **settings).id
        if private:
            for space in spaces:
                space.node.set_budget("images", epsilon=args.epsilon, delta=1e-6)
        tasks = [space.task(task_id, budget="images" if private else None, timeout=TIMEOUT_S)
                 for space in spaces]
        jobs = [pool.submit(task.aggregate, timeout=TIMEOUT_S) for task in tasks[:2]]
        jobs += [pool.submit(descend if private else average, task, site, *data[site])
                 for site, task in enumerate(tasks)]
        models = [job.result() for job in jobs][2:]
        for name, model in zip(NAMES, models, strict=True):
            print(f"{name} after {args.rounds} rounds together: {accuracy(model, *test):.1%}")
        for entry in spaces[0].ledger():
            print(f"{entry.device[:8]} spent epsilon {entry.spent:.3f} of {entry.epsilon:g}")


if __name__ == "__main__":
    main()
