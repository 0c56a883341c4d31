# SPDX-License-Identifier: Apache-2.0
"""Tables and bar charts for terminals and notebooks.

Charts are plain HTML without scripts, and take their text colour from the notebook's theme.
"""

from __future__ import annotations

import html
from collections.abc import Sequence
from typing import Any

from ._escape import escaped

# People with any common colour vision deficiency can tell these apart.
_COLOURS = ("#3b82c4", "#e8890c")
_HEIGHT_PX = 48
_CELL = "text-align:left;vertical-align:middle;padding:4px 6px"


def _safe(text: str) -> str:
    return html.escape(escaped(text))


def text_table(rows: Sequence[Sequence[str]], caption: str) -> str:
    """Align rows, of which the first is the header."""
    rows = [[escaped(cell) for cell in row] for row in rows]
    widths = [min(40, max(map(len, column))) for column in zip(*rows)]
    return "\n".join([*("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows), caption])


def html_table(rows: Sequence[Sequence[str]], charts: Sequence[str]) -> str:
    """Return a table whose last column holds `charts`, which are HTML."""
    lines: list[str] = []
    for row, chart in zip(rows, charts):
        tag = "td" if lines else "th"
        lines.append("<tr>" + "".join(f'<{tag} style="{_CELL}">{cell}</{tag}>'
                                      for cell in (*map(_safe, row), chart)) + "</tr>")
    # The classes stop notebooks from typesetting text between dollar signs.
    return (f'<table class="tex2jax_ignore mathjax_ignore"><thead>{lines[0]}</thead>'
            f'<tbody>{"".join(lines[1:])}</tbody></table>')


def legend(*labels: str) -> str:
    """Name the colours of bars()."""
    return " ".join(f'<span style="color:{colour}">&#9632;</span> {_safe(label)}'
                    for colour, label in zip(_COLOURS, labels))


def bars(bins: Sequence[tuple[Any, ...]], totals: Sequence[int]) -> str:
    """Draw bins of (label, count, ...) as shares of the totals, side by side on one scale."""
    if not bins:
        return ""
    labels = [_safe(label) for label, *_ in bins]
    shares = [[count / total for count, total in zip(counts, totals)] for _, *counts in bins]
    scale = _HEIGHT_PX / max(map(max, shares))
    groups = "".join(
        f'<div title="{label}: {" and ".join(f"{share:.1%}" for share in group)}" '
        'style="flex:1;display:flex;align-items:flex-end;justify-content:center;margin:0 1px">'
        + "".join(f'<div style="flex:1;max-width:32px;background:{colour};'
                  f'height:{share and max(1, share * scale):.0f}px"></div>'
                  for colour, share in zip(_COLOURS, group)) + "</div>"
        for label, group in zip(labels, shares))
    width_px = 120 + 140 * len(totals)
    all_fit = len(bins) <= 6 or len(bins) * max(len(label) for label, *_ in bins) * 8 <= width_px
    ticks = ([(label, "center") for label in labels] if all_fit
             else [(labels[0], "left"), (labels[-1], "right")])
    axis = "".join(f'<div style="flex:1;overflow:hidden;text-overflow:ellipsis;text-align:{side}">'
                   f"{label}</div>" for label, side in ticks)
    return (f'<div style="width:{width_px}px"><div style="display:flex;height:{_HEIGHT_PX}px;'
            f'border-bottom:1px solid #888">{groups}</div>'
            f'<div style="display:flex;font-size:10px;white-space:nowrap">{axis}</div></div>')
