// SPDX-License-Identifier: Apache-2.0
// Formats numbers, times and keys as text.
/** @import {Bytes} from "./shapes.js" */

/** @param {number} value */
export const number = (value) => Number(value).toLocaleString("en");

/** @param {number} value @param {string} one */
export const count = (value, one, many = `${one}s`) =>
  `${number(value)} ${value === 1 ? one : many}`;

/** @param {number} bytes */
export function size(bytes) {
  const units = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];
  const power = Math.floor(Math.log10(Math.max(bytes, 1) * 1.00005) / 3);
  return `${(bytes / 1000 ** power).toFixed(power > 0 ? 1 : 0)} ${units[power]}`;
}

/** @param {number} ms */
export function span(ms) {
  /** @type {[number, string][]} */
  const units = [[86400e3, "d"], [3600e3, "h"], [60e3, "min"]];
  const [length, unit] = units.find(([each]) => ms >= 2 * each) ?? [1e3, "s"];
  return `${Math.floor(Math.max(ms, 0) / length)} ${unit}`;
}

/** @param {number} ms */
export const ago = (ms) => (Date.now() - ms < 5000 ? "just now" : `${span(Date.now() - ms)} ago`);

/** @param {number} ms */
export const time = (ms) =>
  new Date(ms).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

/** @param {string} hlc */
export const hlcTime = (hlc) => time(Number(BigInt(hlc) >> 16n));

/** @param {Bytes} bytes */
export function decode(bytes) {
  if (typeof bytes === "string") {
    return new TextEncoder().encode(bytes);
  }
  const text = atob(bytes.b64.replaceAll("-", "+").replaceAll("_", "/"));
  return new Uint8Array(text.length).map((_, index) => text.charCodeAt(index));
}

/** @param {Uint8Array} bytes */
export const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0"));

/** Escapes characters that are invisible or reorder text, except for tabs and line breaks.
 * @param {string} text */
export const visible = (text) => text.replace(/(?![\t\n]|\r\n)[\p{Cc}\p{Bidi_C}\p{Zl}\p{Zp}]/gu,
  (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0").toUpperCase()}`);

/** Formats a key or a name as one line. @param {Bytes} bytes */
export function label(bytes) {
  if (typeof bytes !== "string") {
    return hex(decode(bytes)).map((byte) => `\\x${byte}`).join("");
  }
  return visible(/^$|^\s|\s$|[\t\n]/.test(bytes) ? JSON.stringify(bytes) : bytes);
}

/** Percent-encodes a key. @param {Bytes} bytes */
export const encode = (bytes) => (typeof bytes === "string" ? encodeURIComponent(bytes)
  : hex(decode(bytes)).map((byte) => `%${byte}`).join(""));

/** Reverses encode(). @param {string} text @returns {Bytes} */
export function unencode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    const raw = text.replace(/%([0-9a-f]{2})/gi, (_, x) => String.fromCharCode(parseInt(x, 16)));
    return { b64: btoa(raw) };
  }
}

/** Builds a query string from the defined members.
 * @param {Record<string, Bytes | undefined>} members */
export function query(members) {
  const pairs = Object.entries(members).flatMap(
    ([name, value]) => (value === undefined ? [] : [`${name}=${encode(value)}`]));
  return pairs.length > 0 ? `?${pairs.join("&")}` : "";
}

/** Quotes a word for a shell. @param {string} word */
export const quote = (word) =>
  (/^[\w./:-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
