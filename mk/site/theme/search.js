// SPDX-License-Identifier: Apache-2.0
// Ranks the sections of the manual with BM25. Each query loads the page again, so it scans the text
// instead of building an inverted index. Lunr supplies the stemmer and the stop words.
"use strict";

const RESULTS_MAX = 40;
const EXCERPT_CHARS = 240;
const TYPICAL_SECTION_CHARS = 1500;

// Returns a pattern for each word, which matches the words that start with its stem.
function patternsOf(query) {
  const words = query.toLowerCase().match(/[\p{L}\d_]+(?:[.-][\p{L}\d_]+)*\+*/gu) ?? [];
  const telling = words.filter((word) => lunr.stopWordFilter(word));
  return (telling.length ? telling : words).map((word) => {
    const stem = /^[a-z]+$/.test(word) ? lunr.stemmer(new lunr.Token(word)).toString() : word;
    const start = `${word}|${stem.replace(/i$/, "[iy]")}`.replace(/[.+]/g, "\\$&");
    const end = word.length > 2 ? "[a-z]*" : "(?![a-z])";  // "Go" must not find "gossip".
    return new RegExp(`(?<![a-z])(?:${start})${end}`, "gi");
  });
}

// Readers more often look for a task than for a mechanism or a measurement.
function weightOf(location) {
  if (/^docs\/(guides|tutorial)\//.test(location)) return 1.3;
  return /^docs\/(reference|runbooks|c-api)\//.test(location) ? 1 : 0.7;
}

function search(patterns) {
  const titles = new Map(searchIndex.docs.map((entry) => [entry.location, entry.title]));
  const sections = searchIndex.docs.filter((entry) => entry.location.includes("#")).map((entry) => (
    {...entry, page: titles.get(entry.location.split("#")[0]), score: 0, words: 0}));
  for (const pattern of patterns) {
    const count = (text) => text.match(pattern)?.length ?? 0;
    const matches = sections.map((section) => {
      const length = 0.5 + 0.5 * section.text.length / TYPICAL_SECTION_CHARS;
      const inTitles = 8 * count(section.title) + 2 * count(section.page);
      return [section, inTitles + count(section.text) / length];
    }).filter(([, frequency]) => frequency > 0);
    const rarity = Math.log(1 + sections.length / matches.length);
    for (const [section, frequency] of matches) {
      section.score += weightOf(section.location) * rarity * frequency / (frequency + 2);
      section.words += 1;
    }
  }
  return sections.filter((section) => section.words)
    .sort((a, b) => b.score * b.words - a.score * a.words);
}

function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

function render(section, patterns) {
  const {page, title, text} = section;
  const anyWord = new RegExp(`(${patterns.map((pattern) => pattern.source).join("|")})`, "i");
  const start = text.lastIndexOf(" ", text.search(anyWord) - EXCERPT_CHARS / 4) + 1;
  const excerpt = text.slice(start, start + EXCERPT_CHARS).split(anyWord)
    .map((part, at) => at % 2 ? element("mark", part) : part);
  const link = element("a", page === title ? page : `${page} › ${title}`);
  link.href = section.location;
  const more = start + EXCERPT_CHARS < text.length ? "…" : "";
  return element("li", link, element("p", ...excerpt, more));
}

const query = new URLSearchParams(location.search).get("q") ?? "";
const patterns = patternsOf(query);
const found = search(patterns);
const shown = found.slice(0, RESULTS_MAX);
document.querySelector("input").value = query;
document.querySelector("#results").append(...shown.map((section) => render(section, patterns)));
document.querySelector("#status").textContent =
  found.length ? `Results 1 to ${shown.length} of ${found.length}` : `No results for “${query}”`;
