# SPDX-License-Identifier: Apache-2.0
"""Text: concurrent edits in different places all apply. Each key is one place in a single text."""

import re

from device import Device
from feature import Keyed
from shell import expect


class Text(Keyed):
    def render(self, words: dict[str, str]) -> str:
        return "".join(f"<{key}> {words[key] + ' ' if key in words else ''}</{key}> "
                       for key in self.keys)

    def set_up(self, founder: Device) -> None:
        founder.cli("text lab text page --file -", self.render({}))

    def write(self, device: Device, key: str, word: str | None) -> str:
        def edit() -> str:
            old = device.cli("text lab text page")
            new = re.sub(f"(?<=<{key}> )[^<]*", f"{word} " if word else "", old["text"])
            reply = device.cli(f"text lab text page --file - --base {old['version']}", new)
            return str(reply["version"])

        # A node that installs a snapshot between the two commands no longer has the base.
        return self.shell.until(edit) if self.world.has_snapshots else edit()

    def read(self, device: Device, at: str = "") -> dict[str, str]:
        text = device.cli("text lab text page")["text"]
        words = dict(re.findall(r"<(\w+)> ([^< ]+)", text))
        expect("the text", text, self.render(words))
        return words

    def erase(self, device: Device) -> None:
        """Erases a second text. The final inspection looks for its word in the stores."""
        key, word = f"note{next(self.world.numbers)}", self.world.word()
        device.cli(f"text lab text {key} --file -", f"Call {word} today.")
        self.record(device, key, word)
        self.erase_key(device, "text", key)
        self.record_erasure(device, key)
