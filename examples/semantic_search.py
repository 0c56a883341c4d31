# SPDX-License-Identifier: Apache-2.0
"""Searches documents by meaning at an offline site. Needs torch and transformers.

With the argument "publish", an office embeds its documents, and a laptop takes a copy. With
"search", the laptop searches without a network, and then receives the erasure of a document.
"""

import sys
from collections.abc import Callable

import numpy as np
from transformers import AutoModel, AutoTokenizer

import meshsync as ms

MODEL = "sentence-transformers/all-MiniLM-L6-v2"
QUESTION = "There is a puddle in the basement"
DOCUMENTS = [("pump", "manual", "If the pump leaks, close the valve and replace the shaft seal."),
             ("battery", "manual", "Charge the battery for four hours before its first use."),
             ("password", "manual", "Hold the reset button to restore the default password."),
             ("4711", "ticket", "Customer 4711 reports water dripping onto the cellar floor.")]


def load_encoder(space: ms.Space) -> Callable[[str], np.ndarray]:
    """The model is stored beside the embeddings, so that every site embeds in the same way."""
    path = space.files("models").checkout("encoder")
    model, tokenizer = AutoModel.from_pretrained(path), AutoTokenizer.from_pretrained(path)

    def embed(text: str) -> np.ndarray:
        tokens = tokenizer(text, truncation=True, return_tensors="pt")
        return model(**tokens).last_hidden_state[0].mean(0).detach().numpy()
    return embed


def publish() -> None:
    for loader in (AutoModel, AutoTokenizer):
        loader.from_pretrained(MODEL).save_pretrained("minilm")
    with ms.open("office", listen="127.0.0.1:0") as office, ms.open("laptop") as laptop:
        space = office.space("support")
        space.files("models").add("minilm", "encoder")
        embed = load_encoder(space)
        documents = space.table("documents", {"kind": "str", "text": "str", "embedding": "f4[384]"})
        for key, kind, text in DOCUMENTS:
            documents[key] = {"kind": kind, "text": text, "embedding": embed(text)}

        copy = laptop.join(space.invite())
        copy.wait(space.version)
        copy.files("models").checkout("encoder")  # Waits until the model has arrived.


def search() -> None:
    with ms.open("office", network=False) as office, ms.open("laptop", network=False) as laptop:
        copy = laptop.space("support")
        documents, question = copy.table("documents"), load_encoder(copy)(QUESTION)

        def show(title: str, where: dict[str, str] | None = None) -> None:
            found = documents.nearest("embedding", question, 10, where=where)
            print(title, *(f"{key}={distance:.5f}" for key, distance in found))

        show("all:")
        show("manuals:", {"kind": "manual"})

        # The text and its embedding share a row, so one erasure destroys both.
        office.space("support").erase("documents", "4711", why="customer request")
        office.space("support").create_bundle("update.bundle")
        laptop.apply_bundle("update.bundle", trust=True)  # Erased values cannot be verified.
        show("erased:")


if __name__ == "__main__":
    if sys.argv[1:] == ["publish"]:
        publish()
    elif sys.argv[1:] == ["search"]:
        search()
    else:
        sys.exit("usage: semantic_search.py publish|search")
