// SPDX-License-Identifier: Apache-2.0
// Calls the node's HTTP API, and keeps the responses that the page shows up to date.
import { parse } from "./json.js";

/** A node that sends nothing for this long is reported as not responding. */
const SILENCE_MS_MAX = 15000;
/** A response is reloaded only after this multiple of its loading time, to spare a busy node. */
const REST_FACTOR = 4;
const REST_MS_MAX = 30000;
/** The node audits every denial, so a denied request is rarely repeated. */
const DENIED_REST_MS = 600000;
export const POLL_MS = 2000;

export class ApiError extends Error {
  /** @param {number} status The HTTP status, or 0 without a response. @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export const session = {
  token: "",
  /** True once the node has refused the token. */
  refused: false,
  /** The number of polling intervals so far. */
  tick: 0,
  redraw: () => {},
};

const noResponse = () => new ApiError(0, "the node did not respond");

/** @param {number} status @param {{error?: {message: string}} | null} body @param {string} token */
function refusal(status, body, token) {
  session.refused ||= status === 401 && token === session.token;
  return new ApiError(status, body?.error?.message ?? `HTTP status ${status}`);
}

/** @param {string} path */
function address(path) {
  if (/\/\.\.?\//.test(path)) { // The browser would request another route.
    throw new ApiError(400, 'a browser cannot address the names "." and ".."; use meshnode');
  }
  return `v1/${path}`;
}

/** @param {string} path @param {RequestInit} options */
export async function request(path, options = {}) {
  const token = session.token;
  const response = await fetch(address(path),
    { ...options, cache: "no-store",
      headers: { ...options.headers, Authorization: `Bearer ${token}` } }).catch(() => null);
  if (response?.ok) {
    return response;
  }
  throw response ? refusal(response.status, await response.json().catch(() => null), token)
    : noResponse();
}

/**
 * Puts a file, and returns the error, if any. Unlike fetch(), XMLHttpRequest reports progress.
 * @param {string} path @param {File} file @param {Record<string, string>} headers
 * @param {(bytes: number) => void} onprogress @param {AbortSignal} signal
 * @returns {Promise<ApiError | undefined>}
 */
export const send = (path, file, headers, onprogress, signal) => new Promise((resolve) => {
  const token = session.token;
  const call = new XMLHttpRequest();
  const abort = () => call.abort();
  call.open("PUT", address(path));
  call.responseType = "json";
  Object.entries({ ...headers, Authorization: `Bearer ${token}` })
    .forEach(([name, value]) => call.setRequestHeader(name, value));
  call.upload.onprogress = ({ loaded }) => onprogress(loaded);
  call.onloadend = () => {
    signal.removeEventListener("abort", abort);
    resolve(call.status === 0 ? noResponse()
      : call.status < 300 ? undefined : refusal(call.status, call.response, token));
  };
  signal.addEventListener("abort", abort);
  call.send(file);
});

/**
 * @typedef {object} Bounds Where to stop reading a list.
 * @property {number} [lines]
 * @property {number} [characters] Applies after three lines, so that paging always advances.
 * @property {number} [skip] The number of lines to discard first.
 * @property {number} [waitMs] How long the node may stay silent.
 */
/** @template T @typedef {{lines: T[], more: boolean}} Lines */

/**
 * Reads a response of JSON lines.
 * @param {string} path
 * @param {Bounds & {method?: string}} options
 * @returns {Promise<Lines<unknown>>}
 */
export async function read(path, options = {}, control = new AbortController()) {
  const { lines: linesMax = Infinity, characters = Infinity, method } = options;
  const watch = () => setTimeout(() => control.abort(), options.waitMs ?? SILENCE_MS_MAX);
  let timer = watch();
  try {
    // The views show an unreadable row with its error, so that the user can find and repair it.
    const headers = { "Meshsync-Accept-Unreadable": "1" };
    const { body } = await request(path, { method, headers, signal: control.signal });
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    const lines = [];
    let [skip, total, partial] = [options.skip ?? 0, 0, ""];
    for (let done = false; !done;) {
      const text = (await reader?.read())?.value;
      clearTimeout(timer);
      timer = watch();
      done = text === undefined;
      const parts = (text ?? "\n").split("\n");
      parts[0] = partial + parts[0];
      partial = parts.pop() ?? "";
      for (const line of parts.filter((part) => part !== "" && skip-- <= 0)) {
        if (lines.length >= linesMax || (total > characters && lines.length >= 3)) {
          await reader?.cancel();
          return { lines, more: true };
        }
        total += line.length;
        lines.push(parse(line));
      }
    }
    return { lines, more: false };
  } catch (error) {
    throw error instanceof ApiError ? error
      : error instanceof SyntaxError ? new ApiError(0, "the response is not JSON") : noResponse();
  } finally {
    clearTimeout(timer);
  }
}

/**
 * @template T
 * @typedef {Lines<T> & {loadedMs: number, error?: ApiError}} Resource
 *   `loadedMs` is 0 until the first response. After an error, the earlier lines remain.
 */
/** @type {Map<string, Resource<unknown> & {used: boolean, version?: unknown, tick: number,
 *   restUntil: number, control?: AbortController}>} */
const resources = new Map();

/**
 * Returns the latest response for a path. Reloads it in the background if `version` has changed.
 * @template T
 * @param {string} path
 * @param {unknown} version By default, it changes at every poll.
 * @param {Bounds} bounds
 * @returns {Resource<T>}
 */
export function use(path, version = session.tick, bounds = {}) {
  const name = path + JSON.stringify(bounds);
  const entry = resources.get(name)
    ?? { lines: [], more: false, loadedMs: 0, used: true, tick: -1, restUntil: 0 };
  resources.set(name, entry);
  entry.used = true;
  const begin = performance.now();
  const retry = entry.error && entry.tick !== session.tick;
  if (!entry.control && (entry.version !== version || retry) && begin >= entry.restUntil) {
    Object.assign(entry, { version, tick: session.tick, control: new AbortController() });
    read(path, bounds, entry.control).then((lines) => {
      const rest = Math.min(REST_FACTOR * (performance.now() - begin), REST_MS_MAX);
      return { ...lines, loadedMs: Date.now(), error: undefined, restUntil: begin + rest };
    }, (error) => {
      return { error, restUntil: error.status === 403 ? begin + DENIED_REST_MS : 0 };
    }).then((outcome) => {
      Object.assign(entry, outcome, { control: undefined });
      session.redraw();
    });
  }
  return /** @type {Resource<T>} */ (entry);
}

/** Drops the responses that were not used since the last call. */
export function sweep() {
  for (const [name, entry] of resources) {
    if (!entry.used) {
      entry.control?.abort();
      resources.delete(name);
    }
    entry.used = false;
  }
}
