# SPDX-License-Identifier: Apache-2.0
"""Text: concurrent edits of similar, neighbouring lines all apply, round after round. Each key is
one line of a single text, which is inserted, changed and removed. In a second text, devices correct
the same typos."""

import re
from collections.abc import Callable, Container

from device import Device
from keyed import Keyed
from shell import expect

PAGES = [str(number) for number in range(60)]


def proof(corrected: Container[str]) -> str:
    return "".join(f"Read {'the' if page in corrected else 'teh'} page {page}\n" for page in PAGES)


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
        founder.cli("text lab text proof --file -", proof(()))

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

    def is_certain(self, device: Device, key: str) -> bool:
        return self.is_current(device, key)

    def act(self, device: Device) -> None:
        super().act(device)
        self.correct(device)

    def contend(self) -> None:
        for device in self.world.devices:
            if device.writes and self.world.chance(0.7):
                self.correct(device)

    def correct(self, device: Device) -> None:
        done = self.model.view("corrections", device.knows)
        page = self.random.choice([page for page in PAGES if page not in done][:2])
        self.edit(device, "proof",
                  lambda text: text.replace(f"teh page {page}\n", f"the page {page}\n"))
        self.world.record(device, "corrections", page, True)

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        texts = device.reader().space("lab").texts("text")
        expect("the corrected text", texts["proof"],
               proof(self.model.view("corrections", device.knows)))
        return self.parse(texts["page"])

    def erase(self, device: Device) -> None:
        """Erases a second text. The final inspection looks for its word in the stores."""
        key, word = f"note{next(self.world.numbers)}", self.world.word()
        device.cli(f"text lab text {key} --file -", f"Call {word} today.")
        self.record(device, key, word)
        self.erase_key(device, "text", key)
        self.record_erasure(device, key)
