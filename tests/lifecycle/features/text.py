# SPDX-License-Identifier: Apache-2.0
"""Text: concurrent edits of similar, neighbouring lines all apply, round after round. Each key is
one line of a single text, which is inserted, changed and removed. In a second text, devices correct
the same typos."""

import re
from collections.abc import Callable

from device import Device
from feature import Keyed
from shell import expect

PROOF = "".join(f"Read teh page {number}\n" for number in range(40))


class Text(Keyed):
    def render(self, words: dict[str, str]) -> str:
        return "".join((f"Do not say {words[key]} to {key}\n" if key in words else "")
                       + f"Do not forget {key}\n" for key in self.keys)

    def parse(self, text: str) -> dict[str, str]:
        words = {key: word for word, key in re.findall(r"say (\S+) to (\w+)", text)}
        expect("the text", text, self.render(words))
        return words

    def set_up(self, founder: Device) -> None:
        founder.cli("text lab text page --file -", self.render({}))
        founder.cli("text lab text proof --file -", PROOF)

    def edit(self, device: Device, name: str, change: Callable[[str], str]) -> str:
        def attempt() -> str:
            old = device.cli(f"text lab text {name}")
            return str(device.cli(f"text lab text {name} --file - --base {old['version']}",
                                  change(old["text"]))["version"])

        # A node that installs a snapshot between the two commands no longer has the base.
        return self.shell.until(attempt) if self.world.has_snapshots else attempt()

    def write(self, device: Device, key: str, word: str | None) -> str:
        line = f"Do not say {word} to {key}\n" if word else ""
        return self.edit(device, "page", lambda text: re.sub(
            f"(Do not say .* to {key}\n)?(Do not forget {key})", line + r"\2", text))

    def act(self, device: Device) -> None:
        super().act(device)
        self.edit(device, "proof", lambda text: text.replace("teh", "the", 1))

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        proof = device.cli("text lab text proof")["text"]
        expect("the corrected text", proof.replace("the", "teh"), PROOF)
        return self.parse(device.cli("text lab text page")["text"])

    def erase(self, device: Device) -> None:
        """Erases a second text. The final inspection looks for its word in the stores."""
        key, word = f"note{next(self.world.numbers)}", self.world.word()
        device.cli(f"text lab text {key} --file -", f"Call {word} today.")
        self.record(device, key, word)
        self.erase_key(device, "text", key)
        self.record_erasure(device, key)
