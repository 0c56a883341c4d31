// SPDX-License-Identifier: Apache-2.0
// Types only: the parts of the JSON shapes in output_samples.txt that the page reads.
/** @import {Resource} from "./api.js" */

/**
 * @typedef {string | {b64: string}} Bytes
 * @typedef {{value?: unknown, type?: string, row?: unknown, unpacked?: unknown,
 *   error?: string}} Valued
 * @typedef {Valued & {actor: string, device: string, hlc: string}} Sibling
 * @typedef {Valued & {key: Bytes, conflict?: boolean, conflicts?: number, due_ms?: number,
 *   siblings?: Sibling[]}} Entry
 * @typedef {Entry & {collection: string, field?: Bytes[], alternatives?: string[],
 *   partial?: boolean}} Conflict
 * @typedef {Valued & {op: string, field?: Bytes[], delta?: number | string}} Op
 * @typedef {{version: string, hlc: string, device: string, device_name?: string,
 *   excluded?: boolean, why?: string, job?: string, run?: string, inputs?: string[],
 *   notes?: object, ops: Op[]}} Change
 * @typedef {{name: string, type: string}} Column
 * @typedef {{name: string, type: string, digest: string, key?: Column[],
 *   columns?: Column[], clash?: string, clashes?: string[], ttl_ms?: number}} Collection
 * @typedef {{name: string, id: string, changes: number, entries: number, left: boolean}} Space
 * @typedef {{name: string, hlc: string, of?: string, clash: boolean}} Tag
 * @typedef {{name: string, internal: boolean, keys: number, files: number,
 *   file_bytes: number}} Counts
 * @typedef {{name: string, types: (string | null)[], drifted: boolean, note: string,
 *   reason: string,
 *   distance: number | null, margin: number | null, null_shares: (number | null)[],
 *   counts: number[], bins: {label: string, counts: number[]}[]}} DriftColumn
 * @typedef {{passed: boolean, unjudged: number, threshold: number, rows: number[],
 *   columns: DriftColumn[]}} Drift
 *
 * @typedef {{stored_bytes: number, bytes_max: number, missing: number,
 *   missing_bytes: number, received_bytes: number, sent_bytes: number, bytes_per_s: number,
 *   sources: number, reason: string, cold?: Cold}} Contents
 * @typedef {{state: string, reason: string, count: number, bytes: number, pending_bytes: number,
 *   damaged: number}} Cold
 * @typedef {{collection: string, directory: Bytes, state: string, reason: string,
 *   receive_only: boolean, files: number, bytes: number, pending_files: number,
 *   pending_bytes: number, absent_files: number, conflicts: number, held_deletions: number,
 *   problems: number, items: {kind: string, path: Bytes, detail: Bytes, bytes: number}[]}} Folder
 * @typedef {{id: string | null, address: string, state: string, outbound: boolean,
 *   bytes_in: number, bytes_out: number, last_heard_ms: number, error: {message: string} | null,
 *   lag: number | null,
 *   contents?: {space: string, missing: number, missing_bytes: number, wants_all: boolean,
 *   no_room: boolean, folder_blocked: boolean, received_bytes: number,
 *   sent_bytes: number}[]}} Peer
 * @typedef {{name: string, role: string, driver: string, state: string, error: string | null,
 *   owner: string | null, processed: number, lag_ms: number, dead_letters: number}} Connector
 * @typedef {{id: string, up_ms: number, stats: Record<string, number>, peers: Peer[],
 *   outlook?: Outlook}} Status
 * @typedef {number | "never" | null} Forecast
 * @typedef {{week: number | null, hour: number | null,
 *   unusual: {since_ms: number, value: number, low: number, high: number} | null}} Trend
 * @typedef {{sampled_ms: number, free_bytes: number, full_ms: Forecast, full_recent_ms: Forecast,
 *   file_free_bytes: number | null, backlog: number | null, caught_up_ms: Forecast,
 *   timed_syncs: number, syncs_available: number | null, trends: Record<string, Trend>}} Outlook
 *
 * @typedef {{id: string, tags: string[], parents: string[], message: Bytes, author: Bytes,
 *   time_ms: number, files: number, bytes: number, main: boolean, head: boolean,
 *   detached: boolean, collection?: string}} Pushed
 * @typedef {{path: Bytes, change: string, bytes_before: number, bytes: number}} FileChange
 *
 * @typedef {{code: string, severity: string, node: string | null, peer: string | null,
 *   summary: string, evidence: string[], next: string, runbook: string}} Finding
 * @typedef {{findings: Finding[], notes: string[]}} Diagnosis
 * @typedef {{id: string, address: string, state: string, rtt_us: number, lag: number | null,
 *   behind: number, digests: string}} Link
 * @typedef {{id: string, name: string | null, state: string, answer: string,
 *   reason: string | null, time_ms: number | null, release: string | null,
 *   away?: boolean, departed?: boolean, lacks?: number,
 *   missing_files: number | null, no_room: boolean, folder_blocked?: boolean,
 *   agrees: boolean | null, truncated: boolean, peers: Link[], findings: Finding[]}} Member
 * @typedef {{dir: Bytes, asked_ms: number | null, not_asked: string | null,
 *   nodes: Member[]}} Survey
 */

/**
 * @typedef {object} Page The input of a view.
 * @property {Space} space
 * @property {string} path The route of the space.
 * @property {Record<string, Bytes | undefined>} params The parameters in the page's address.
 * @property {number} period Changes twice a minute, because values can expire without a write.
 * @property {string} version Changes with the space's data, and with `period`.
 * @property {Status | undefined} status Unknown if the token is limited to one space.
 * @property {Resource<Survey>} survey
 * @property {(id: string) => string} nameOf
 * @property {(view: string, params?: Page["params"]) => string} link
 * @property {(params: Page["params"]) => void} pin Adds defaults to the address.
 */
export {};
