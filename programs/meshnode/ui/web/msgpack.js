// SPDX-License-Identifier: Apache-2.0
// Decodes MessagePack for display. Python stores dicts and lists in it, and the node decodes it
// only when a single key is read.
import { hex } from "./format.js";
import { Exact, stringify } from "./json.js";

const DEPTH_MAX = 64;

/** Returns the value, or undefined if JSON cannot show it. @param {Uint8Array} bytes */
export function unpack(bytes) {
  const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  let at = 0;
  /** @param {number} length */
  const take = (length) => {
    if (length > bytes.length - at) {
      throw new RangeError("truncated");
    }
    return bytes.subarray(at, at += length);
  };
  /** @param {number} power The integer has 2 ** power bytes. */
  const integer = (power) => take(1 << power).reduce((sum, byte) => sum << 8n | BigInt(byte), 0n);
  /** @param {number} power */
  const size = (power) => Number(integer(power));
  /** @param {number} length */
  const extension = (length) => ({ ext: size(0) << 24 >> 24, hex: hex(take(length)).join("") });
  /** @param {number} length */
  const float = (length) => {
    const view = new DataView(take(length).slice().buffer);
    const number = length === 4 ? view.getFloat32(0) : view.getFloat64(0);
    return new Exact(Object.is(number, -0) ? "-0.0" : String(number).replace(/^-?\d+$/, "$&.0"));
  };
  /** @param {number} length @param {number} depth */
  const list = (length, depth) => {
    if (depth >= DEPTH_MAX || length > bytes.length - at) {
      throw new RangeError("too deep or truncated");
    }
    return Array.from({ length }, () => value(depth + 1));
  };
  /** @param {number} length @param {number} depth */
  const map = (length, depth) => {
    const items = list(2 * length, depth);
    const members = Object.fromEntries(items.flatMap((key, index) =>
      (index % 2 ? [] : [[typeof key === "string" ? key : stringify(key), items[index + 1]]])));
    if (Object.keys(members).length < length) {
      throw new RangeError("two keys look alike");
    }
    return members;
  };
  /** @param {number} depth @returns {unknown} */
  const value = (depth) => {
    const [code] = take(1);
    switch (true) {
      case code < 0x80 || code >= 0xe0: return code << 24 >> 24;
      case code < 0x90: return map(code - 0x80, depth);
      case code < 0xa0: return list(code - 0x90, depth);
      case code < 0xc0: return utf8.decode(take(code - 0xa0));
      case code === 0xc0: return null;
      case code === 0xc1: throw new RangeError("reserved");
      case code < 0xc4: return code === 0xc3;
      case code < 0xc7: return { hex: hex(take(size(code - 0xc4))).join("") };
      case code < 0xca: return extension(size(code - 0xc7));
      case code < 0xcc: return float(4 << (code - 0xca));
      case code < 0xd0: return new Exact(`${integer(code - 0xcc)}`);
      case code < 0xd4: return new Exact(`${BigInt.asIntN(8 << (code & 3), integer(code & 3))}`);
      case code < 0xd9: return extension(1 << (code - 0xd4));
      case code < 0xdc: return utf8.decode(take(size(code - 0xd9)));
      case code < 0xde: return list(size(code - 0xdb), depth);
      default: return map(size(code - 0xdd), depth);
    }
  };
  try {
    const result = value(0);
    return at === bytes.length ? result : undefined;
  } catch {
    return undefined; // The caller shows the bytes instead.
  }
}
