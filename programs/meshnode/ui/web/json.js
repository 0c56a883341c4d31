// SPDX-License-Identifier: Apache-2.0
// Reads and writes JSON without rounding numbers. JSON.parse() would alter 64-bit integers.

/** A number whose text a JavaScript number would not reproduce. */
export class Exact {
  /** @param {string} text */
  constructor(text) {
    this.text = text;
  }

  toString() {
    return this.text;
  }
}

/** @param {string} text @returns {unknown} */
export function parse(text) {
  JSON.parse(text); // Throws for bad syntax, so the code below can skip the punctuation.
  const tokens = /[[\]{}"]|[^\s,:[\]{}"]+/g;
  const next = () => tokens.exec(text)?.[0] ?? "";
  const string = () => {
    const start = tokens.lastIndex;
    let end = start;
    while (text[end] !== '"') {
      end += text[end] === "\\" ? 2 : 1;
    }
    tokens.lastIndex = end + 1;
    return JSON.parse(text.slice(start - 1, end + 1));
  };
  /** @param {string} token @returns {unknown} */
  const value = (token) => {
    if (token === "[") {
      const items = [];
      for (let item = next(); item !== "]"; item = next()) {
        items.push(value(item));
      }
      return items;
    }
    if (token === "{") {
      const members = Object.create(null); // A member may be named "__proto__".
      while (next() !== "}") {
        members[string()] = value(next());
      }
      return members;
    }
    if (token === '"') {
      return string();
    }
    const plain = JSON.parse(token);
    return String(plain) === token ? plain : new Exact(token);
  };
  return value(next());
}

/** @param {unknown} value @returns {value is Record<string, unknown>} */
export function isObject(value) {
  return typeof value === "object" && value !== null && !(value instanceof Exact);
}

/**
 * @param {unknown} value
 * @param {string} newline "\n" for indented output.
 * @returns {string}
 */
export function stringify(value, newline = "") {
  if (!isObject(value)) {
    return value instanceof Exact ? value.text : JSON.stringify(value);
  }
  const isList = Array.isArray(value);
  const outer = isList && !value.some(isObject) ? "" : newline;
  const inner = outer && `${outer}  `;
  const items = isList ? value.map((item) => stringify(item, inner)) : Object.entries(value).map(
    ([name, item]) => `${JSON.stringify(name)}: ${stringify(item, inner)}`);
  const body = items.length > 0 ? inner + items.join(`,${inner || " "}`) + outer : "";
  return isList ? `[${body}]` : `{${body}}`;
}
