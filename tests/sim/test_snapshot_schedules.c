/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that signed snapshots never change what a node shows, never strand it, and leave no
 * residue. A schedule has 150 random steps on 3 to 6 nodes of a version 3 space, with two
 * administrators. After each step, the node must show the fold of the original changes that it
 * covers. The survivors must then converge along a line while nobody signs.
 *
 *     test_snapshot_schedules [direct|networked FIRST_SEED COUNT]
 *
 * MESHSYNC_VERBOSE=1 prints the steps. For speed, this program replaces Ed25519 signatures with a
 * checksum of the message and the public key. No node in it forges a signature.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <meshsync/meshsync.h>

#include "replica/common.h"
#include "sim/snapshot_fleet.h"
#include "tries.h"

enum { STEPS = 150, ADMINS = 2, SEEDS_DEFAULT = 200, COMPACT_STEPS_MAX = 10000 };
enum { NETWORKED_SHARE = 20 }; /* By default, one networked schedule runs per this many others. */

static const char *const collections[] = {"a", "b", "c"};

static struct {
    uint32_t nodes;
    struct fold_set setup;
    struct known {
        struct fleet_view view; /* At the last check. */
        struct fold_set tags;   /* The tags that the node has read. */
        uint32_t copy;
    } known[NODES];
    uint32_t sides[NODES];
    struct msy_store *backups[NODES][STEPS];
    uint32_t backups_count[NODES];
    struct tag {
        char name[16];
        uint32_t change;
        struct fold_state state;
    } tags[STEPS];
    uint32_t tags_count;
    struct commits { /* The increments, and the undos. */
        meshsync_token tokens[STEPS];
        uint32_t changes[STEPS];
        uint32_t count;
    } commits[2];
    int64_t values;
} run;

/* ---- The stand-in for Ed25519 ---- */

static void checksum(unsigned char *sig, const unsigned char *m, unsigned long long mlen,
                     const unsigned char *pk)
{
    memset(sig, 1, crypto_sign_BYTES);
    (void)crypto_shorthash(sig, m, mlen, pk);
}

int crypto_sign_detached(unsigned char *sig, unsigned long long *siglen_p, const unsigned char *m,
                         unsigned long long mlen, const unsigned char *sk)
{
    static const char label[] = "meshsync snapshot 1";
    if (siglen_p != NULL) {
        *siglen_p = crypto_sign_BYTES;
    }
    if (mlen > sizeof label && memcmp(m, label, sizeof label - 1) == 0) {
        fleet_note("  a snapshot is signed");
        fleet.counts[FLEET_SIGNED] += 1;
    }
    checksum(sig, m, mlen, sk + crypto_sign_SEEDBYTES);
    return 0;
}

int crypto_sign_verify_detached(const unsigned char *sig, const unsigned char *m,
                                unsigned long long mlen, const unsigned char *pk)
{
    unsigned char expected[crypto_sign_BYTES];
    checksum(expected, m, mlen, pk);
    return memcmp(sig, expected, sizeof expected) == 0 ? 0 : -1;
}

/* ---- Checks ---- */

static meshsync_path path_of(uint32_t cell, meshsync_bytes parts[2])
{
    parts[0] = msy_key_name("k");
    parts[1] = msy_bytes(&"0123"[cell % FOLD_FIELDS], 1);
    return cell / FOLD_FIELDS == 1 ? (meshsync_path){parts, 2} : (meshsync_path){parts + 1, 1};
}

static int64_t read_cell(meshsync_snapshot *reader, uint32_t cell)
{
    meshsync_bytes parts[2];
    meshsync_entry entry;
    int64_t sum = 0;
    const meshsync_path path = path_of(cell, parts);
    const meshsync_status status =
        meshsync_get(reader, collections[cell / FOLD_FIELDS], &path, &entry, &fleet.error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return 0;
    }
    fleet_must(status, "reading");
    if (cell >= FOLD_VALUES || entry.siblings_count == 1) {
        return cell >= FOLD_VALUES ? entry.value.integer : fold_mix(entry.value.integer);
    }
    for (uint32_t i = 0; i < entry.siblings_count; i++) {
        meshsync_sibling sibling;
        MUST(meshsync_sibling_at(reader, i, &sibling, &fleet.error));
        sum += fold_mix(sibling.value.integer);
    }
    return sum;
}

/* Closes the reader. */
static void compare(uint32_t node, meshsync_snapshot *reader, const struct fold_state *state,
                    const char *version)
{
    for (uint32_t cell = 0; cell < FOLD_CELLS; cell++) {
        const int64_t shown = read_cell(reader, cell);
        if (shown != state->cells[cell]) {
            fleet_fail("wrong %s at node %u: cell %u is %" PRId64 " instead of %" PRId64, version,
                       node, cell, shown, state->cells[cell]);
        }
    }
    meshsync_snapshot_close(reader);
}

static struct fold_set authorized_at(uint32_t node)
{
    return fold_authorized(&run.known[node].view.changes, &run.known[node].view.sealed);
}

/* False while a node that lost its disk lacks the collections or the members. */
static bool is_set_up(uint32_t node)
{
    return fold_includes(&run.known[node].view.changes, &run.setup);
}

static struct fold_state check(uint32_t node)
{
    struct known *known = &run.known[node];
    const struct fleet_view view = fleet_view(node);
    meshsync_snapshot *reader = NULL;
    if (!fold_is_closed(&view.changes) || !fold_includes(&view.changes, &view.sealed)) {
        fleet_fail("node %u has a torn state", node);
    }
    if (!fold_includes(&view.changes, &known->view.changes) ||
        !fold_includes(&view.sealed, &known->view.sealed)) {
        fleet_fail("node %u has lost a change or a seal", node);
    }
    if (known->copy != 0) {
        fleet.counts[FLEET_INSTALLS] += known->copy != club->nodes[node]->space ? 1 : 0;
        fleet.counts[FLEET_JOINS] +=
            view.snapshots > 1 && view.snapshots > known->view.snapshots ? 1 : 0;
    }
    known->copy = club->nodes[node]->space;
    known->view = view;
    const struct fold_set authorized = authorized_at(node);
    const struct fold_state state = fold_state(&authorized, NULL);
    if (is_set_up(node)) {
        MUST(meshsync_snapshot_open(club_space(node), &reader, &fleet.error));
        compare(node, reader, &state, "state");
    }
    return state;
}

/* A tag shows what its author saw, or fails. A node that has read it can always read it again. */
static void check_tag(uint32_t node, uint32_t index)
{
    const struct tag *tag = &run.tags[index];
    const struct fold_set authorized = authorized_at(node);
    meshsync_snapshot *reader = NULL;
    if (!fold_has(&authorized, tag->change)) {
        return;
    }
    const meshsync_status status =
        meshsync_snapshot_open_at(club_space(node), tag->name, &reader, &fleet.error);
    fleet_note("node %u reads %s: %s", node, tag->name, meshsync_status_name(status));
    if (status == MESHSYNC_OK) {
        compare(node, reader, &tag->state, tag->name);
        fold_put(&run.known[node].tags, index);
    } else if (fold_has(&run.known[node].tags, index) ||
               (status != MESHSYNC_E_BUSY && status != MESHSYNC_E_FORGOTTEN)) {
        fleet_fail("node %u has lost %s: %s", node, tag->name, fleet.error.message);
    }
}

static void check_with_tags(uint32_t node)
{
    (void)check(node);
    for (uint32_t i = 0; i < run.tags_count; i++) {
        check_tag(node, i);
    }
}

static void verify(uint32_t node)
{
    meshsync_verify_report report = {.size = sizeof report};
    fleet_note("node %u verifies", node);
    MUST(meshsync_sim_verify(club, node, &report, &fleet.error));
}

/* ---- Writing ---- */

enum write { PUT, DELETE, CLEAR, ADD, RESET };

static bool is_revoked(uint32_t at, uint32_t device)
{
    return fold_is_revoked(&run.known[at].view.changes, club_key_of(device));
}

/* A peer can tell a device of its revocation before the device has that change. */
static bool succeeded(uint32_t node, meshsync_status status)
{
    if (status == MESHSYNC_E_REFUSED) {
        (void)check(node); /* A swap may have brought the revocation. */
    }
    if (status != MESHSYNC_E_REFUSED ||
        !(is_revoked(node, node) || (fleet.networked && node >= ADMINS))) {
        fleet_must(status, "writing");
    }
    return status == MESHSYNC_OK;
}

static void remember(struct commits *commits, const meshsync_token *token)
{
    commits->tokens[commits->count] = *token;
    commits->changes[commits->count++] = fold_history.count - 1;
}

static void add_op(meshsync_txn *txn, enum write what)
{
    const uint32_t cell = what >= ADD     ? FOLD_VALUES + fleet_draw(2)
                          : what == CLEAR ? FOLD_FIELDS
                                          : fleet_draw(FOLD_VALUES);
    const char *collection = collections[cell / FOLD_FIELDS];
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT,
                                  .integer =
                                      what == ADD ? (int64_t)fleet_draw(199) - 99 : ++run.values};
    meshsync_bytes parts[2];
    const meshsync_path whole = path_of(cell, parts);
    const meshsync_path path = what == CLEAR ? (meshsync_path){parts, 1} : whole;
    fleet_note("write %d at cell %u: %" PRId64, (int)what, cell, value.integer);
    if (what == PUT) {
        MUST(meshsync_txn_put(txn, collection, &path, &value, NULL, &fleet.error));
    } else if (what == ADD) {
        MUST(meshsync_txn_add(txn, collection, &path, value.integer, &fleet.error));
    } else {
        MUST(meshsync_txn_delete(txn, collection, &path, NULL, &fleet.error));
    }
}

static void write_data(uint32_t node, enum write what)
{
    meshsync_txn *txn = NULL;
    meshsync_token token;
    MUST(meshsync_txn_begin(club_space(node), &txn, &fleet.error));
    add_op(txn, what);
    if (fleet_draw(6) == 0) { /* Such a change can be partly live, and under two watermarks. */
        add_op(txn, PUT);
    }
    if (succeeded(node, meshsync_txn_commit(txn, NULL, &token, &fleet.error)) && what == ADD) {
        remember(&run.commits[0], &token);
    }
}

/* Undoes a recent increment or undo, or all that happened to the counters after it. */
static void undo(uint32_t node, bool redo)
{
    const struct commits *commits = &run.commits[redo ? 1 : 0];
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    meshsync_undo_selection selection = {.size = sizeof selection, .collection = "c"};
    meshsync_undo_report report = {.size = sizeof report};
    for (uint32_t i = 0; i < commits->count; i++) {
        if (fold_has(&run.known[node].view.changes, commits->changes[i]) &&
            (version[0] == '\0' || fleet_draw(3) != 0)) {
            meshsync_token_format(&commits->tokens[i], version);
        }
    }
    if (version[0] == '\0') {
        return;
    }
    *(!redo && fleet_draw(3) == 0 ? &selection.to : &selection.commit) = version;
    const meshsync_status status =
        meshsync_undo(club_space(node), &selection, &report, &fleet.error);
    fleet_note("node %u undoes %s: %s", node, version, meshsync_status_name(status));
    if (status != MESHSYNC_E_FORGOTTEN && succeeded(node, status) && report.commits > 0) {
        fleet.counts[redo ? FLEET_REDOS : FLEET_UNDOS] += 1;
        remember(&run.commits[1], &report.version);
    }
}

static void create_tag(uint32_t node)
{
    struct tag *tag = &run.tags[run.tags_count];
    (void)snprintf(tag->name, sizeof tag->name, "tag%u", run.tags_count);
    tag->state = check(node);
    tag->change = fold_history.count;
    if (succeeded(node, meshsync_tag_create(club_space(node), tag->name, NULL, NULL, NULL,
                                            &fleet.error))) {
        while (strcmp((const char *)fold_history.changes[tag->change].parsed.ops[0].path.data,
                      "tag") != 0) {
            tag->change += 1; /* The node has answered a checkpoint first. */
        }
        if (run.known[node].copy != club->nodes[node]->space) {
            tag->state = check(node); /* A swap came first. */
        }
        fold_put(&run.known[node].tags, run.tags_count++);
    }
}

static void grant(uint32_t by, uint32_t device, bool signer)
{
    const meshsync_grant wish = {.size = sizeof wish,
                                 .device = club_key_of(device),
                                 .rights = MSY_ACTIONS_ALL | (signer ? MESHSYNC_ACTION_SIGN : 0U),
                                 .level = device < ADMINS ? 2 : 0};
    fleet_note("node %u makes node %u a %s", by, device, signer ? "signer" : "member");
    MUST(meshsync_access_grant(club_space(by), &wish, &fleet.error));
}

static void decide(uint32_t by)
{
    const uint32_t device = ADMINS + fleet_draw(5) / 2;
    const uint32_t what = fleet_draw(5);
    if (device < run.nodes && what < 3) {
        grant(by, device, what != 0);
    } else if (device < run.nodes && !is_revoked(by, device)) {
        fleet_note("node %u revokes node %u", by, device);
        const meshsync_status status = meshsync_access_revoke(club_space(by), club_key_of(device),
                                                              MESHSYNC_REVOKE_DEVICE, &fleet.error);
        if (status == MESHSYNC_E_NOT_FOUND) {
            (void)check(by); /* A swap may have brought another revocation first. */
        }
        if (status != MESHSYNC_E_NOT_FOUND || !is_revoked(by, device)) {
            fleet_must(status, "revoking");
        }
    }
}

static void write_something(uint32_t node)
{
    static const enum write writes[] = {PUT,    PUT,    PUT, PUT, PUT, PUT,   DELETE,
                                        DELETE, DELETE, ADD, ADD, ADD, CLEAR, RESET};
    const uint32_t count = sizeof writes / sizeof *writes;
    const uint32_t what = fleet_draw(count + 3 + (node < ADMINS ? 8 : 0));
    if (what < count) {
        write_data(node, writes[what]);
    } else if (what < count + 2) {
        undo(node, what > count);
    } else if (what == count + 2) {
        create_tag(node);
    } else {
        decide(node);
    }
}

/* ---- Signing, discarding and restoring ---- */

static bool never_enough(struct msy_replica_limiter *limiter)
{
    (void)limiter;
    return false;
}

static void compact(uint32_t node, struct msy_replica_event event)
{
    struct msy_replica_limiter limiter = {never_enough};
    event.type = MSY_REPLICA_COMPACT;
    event.limiter = &limiter;
    for (uint32_t i = 0; i < COMPACT_STEPS_MAX; i++) {
        const struct msy_replica_effect answer = fleet_event(node, event);
        fleet.counts[FLEET_DISCARDED] += answer.accepted;
        if (answer.space == 0) {
            return;
        }
        fleet_work(node, 1); /* It may be waiting for an install or a tag. */
        fleet_wait(fleet.networked ? 0 : 10);
    }
    fleet_fail("the compaction of node %u never ends", node);
}

/* An administrator that is not a named signer first asks the other one with a checkpoint. */
static void sign(uint32_t node)
{
    const uint64_t end = club->nodes[node]->replica->lsn_last + 1;
    fleet_note("node %u signs", node);
    compact(node, (struct msy_replica_event){.lsn = 1, .seal_lsn = end, .ask_bytes = 1});
}

/* "a" has a watermark of its own, and "b" and "c" share the other. */
enum { DISCARD_A = 1, DISCARD_OTHERS = 2, DISCARD_ALL = 3 };

static void discard(uint32_t node, uint32_t which, uint32_t ask_bytes)
{
    struct msy_replica_event event = {.lsn = UINT64_MAX, .ask_bytes = ask_bytes};
    struct msy_store_txn *txn = fleet_read(node);
    const meshsync_status status =
        msy_control_number(txn, club->nodes[node]->space, msy_key_name("a"), &event.collection);
    msy_store_abort(txn);
    fleet_note("node %u discards (%u)", node, which);
    if ((which & DISCARD_A) != 0 && status == MESHSYNC_OK) {
        compact(node, event);
    }
    event.collection = MSY_WATERMARKS_SHARED;
    if ((which & DISCARD_OTHERS) != 0) {
        compact(node, event);
    }
}

static void restore(uint32_t node)
{
    const uint32_t which = fleet_draw(2 * run.backups_count[node] + 1) / 2;
    struct msy_sim_node *at = club->nodes[node];
    memset(&run.known[node], 0, sizeof run.known[node]);
    if (which < run.backups_count[node]) {
        fleet_note("node %u restores backup %u", node, which);
        at->backup = run.backups[node][which];
        MUST(meshsync_sim_restore(club, node, &fleet.error));
        at->backup = NULL;
        fleet.counts[FLEET_RESTORES] += 1;
    } else {
        fleet_note("node %u loses its disk", node);
        MUST(meshsync_sim_disk_lose(club, node, MESHSYNC_SIM_KEY_KEPT, &fleet.error));
        MUST(meshsync_sim_space_join(club, node, &fleet.error));
        fleet.counts[FLEET_LOST_DISKS] += 1;
    }
}

static void tick(uint32_t node)
{
    (void)fleet_event(node, (struct msy_replica_event){.type = MSY_REPLICA_TICK});
}

/* ---- A schedule ---- */

static void set_up(void)
{
    static const uint32_t line[NODES] = {0, 1, 2, 3, 4, 5};
    static const int32_t types[] = {MESHSYNC_REGISTER, MESHSYNC_MAP, MESHSYNC_COUNTER};
    const meshsync_policy policy = {.size = sizeof policy, .history_ms = MESHSYNC_HISTORY_LIVE};
    memset(&run, 0, sizeof run);
    run.nodes = 3 + (uint32_t)(fleet.seed / 2 % 4);
    fleet_begin(run.nodes);
    club->space_version = 3;
    club->space_terms = (struct msy_terms){.totals = true, .compactable = true};
    MUST(meshsync_sim_space_create(club, F, &fleet.error));
    for (uint32_t i = 0; i < 3; i++) {
        const meshsync_sim_collection made = {collections[i], types[i], MESHSYNC_VIEW_LWW};
        MUST(meshsync_sim_collection_create(club, F, &made, &fleet.error));
    }
    MUST(meshsync_collection_set_policy(club_space(F), "a", &policy, &fleet.error));
    grant(F, A, fleet.seed % 2 == 1);
    grant(F, B, true);
    for (uint32_t node = 1; node < run.nodes; node++) {
        MUST(meshsync_sim_space_join(club, node, &fleet.error));
    }
    fleet_heal(line, run.nodes);
    run.setup = fleet_view(F).changes;
    for (uint32_t node = 0; node < run.nodes; node++) {
        (void)check(node);
    }
}

static bool signs(uint32_t node)
{
    /* In half of the schedules, only named signers are asked to sign. */
    return is_set_up(node) &&
           (node < ADMINS ? fleet.seed % 2 == 1 : club_access_at(node, node).signer);
}

static void act(uint32_t node)
{
    const uint32_t peer = (node + 1 + fleet_draw(run.nodes - 1)) % run.nodes;
    const uint32_t what = fleet_draw(100);
    if (what < 35 && is_set_up(node)) {
        write_something(node);
    } else if (what < 70) {
        if (run.sides[node] == run.sides[peer] && !is_revoked(node, peer) &&
            !is_revoked(peer, node)) {
            fleet_pull(node, peer);
        }
    } else if (what < 80 && signs(node)) {
        sign(node);
        if (what < 75) {
            discard(node, DISCARD_ALL, 0);
        }
    } else if (what < 89) {
        discard(node, fleet_draw(2) == 0 ? DISCARD_ALL : 1 + fleet_draw(2), 0);
    } else if (what < 92) {
        for (uint32_t i = 0; i < run.nodes; i++) {
            run.sides[i] = (uint32_t) "000112"[fleet_draw(6)];
        }
    } else if (what < 95) {
        fleet_note("node %u makes backup %u", node, run.backups_count[node]);
        MUST(meshsync_sim_backup(club, node));
        run.backups[node][run.backups_count[node]++] = club->nodes[node]->backup;
        club->nodes[node]->backup = NULL;
    } else if (what < 98) {
        restore(node);
    } else {
        fleet_note("node %u restarts", node);
        MUST(meshsync_sim_crash(club, node, MESHSYNC_SIM_KILL));
        MUST(meshsync_sim_restart(club, node, &fleet.error));
    }
}

static void step(void)
{
    const uint32_t node = fleet_draw(run.nodes);
    fleet_wait(fleet_draw(200));
    for (uint32_t i = 0; i < run.nodes && fleet.networked; i++) {
        (void)check(i);
    }
    act(node);
    if (fleet_draw(8) == 0) {
        tick(node);
        fleet_work(node, fleet_draw(4));
    }
    (void)check(node);
    if (run.tags_count > 0 && fleet_draw(8) == 0) {
        check_tag(node, fleet_draw(run.tags_count));
    }
}

/* Gets all that the nodes of a line have together. */
static struct known pool(const uint32_t *line, uint32_t count)
{
    struct known all = {.copy = 0};
    for (uint32_t i = 0; i < count; i++) {
        fold_join(&all.view.changes, &run.known[line[i]].view.changes);
        fold_join(&all.view.sealed, &run.known[line[i]].view.sealed);
        fold_join(&all.tags, &run.known[line[i]].tags);
    }
    return all;
}

/* Shuffles most of the nodes that the administrators have not revoked. */
static uint32_t draw_line(uint32_t line[NODES])
{
    const struct known admins = pool((const uint32_t[]){F, A}, ADMINS);
    uint32_t count = 0;
    for (uint32_t node = 0; node < run.nodes; node++) {
        /* A real neighbour closes the link if it has a revocation, but not the reinstatement. */
        const bool revoked = fleet.networked
                                 ? fold_was_revoked(club_key_of(node))
                                 : fold_is_revoked(&admins.view.changes, club_key_of(node));
        if (!revoked && fleet_draw(10) != 0) {
            const uint32_t place = fleet_draw(count + 1);
            line[count++] = line[place];
            line[place] = node;
        }
    }
    return count > 0 ? count : 1;
}

static void check_converged(const uint32_t *line, uint32_t count)
{
    meshsync_digest digests[NODES];
    for (uint32_t i = 0; i < count; i++) {
        check_with_tags(line[i]);
    }
    const struct known all = pool(line, count);
    const struct fold_set authorized = fold_authorized(&all.view.changes, &all.view.sealed);
    for (uint32_t i = 0; i < count; i++) {
        const struct known *known = &run.known[line[i]];
        const struct fold_set own = authorized_at(line[i]);
        struct msy_store_txn *txn = fleet_read(line[i]);
        digests[i].size = sizeof digests[i];
        MUST(msy_space_digest(txn, known->copy, &digests[i]));
        msy_store_abort(txn);
        if (!fold_includes(&known->view.changes, &all.view.changes)) {
            fleet_fail("node %u did not heal: it lacks a change", line[i]);
        }
        const struct fold_state states[2] = {fold_state(&own, NULL), fold_state(&authorized, NULL)};
        if (memcmp(&states[0], &states[1], sizeof *states) != 0 ||
            memcmp(digests[0].digest, digests[i].digest, sizeof digests[0].digest) != 0) {
            fleet_fail("node %u did not heal: its state or digest differs", line[i]);
        }
        for (uint32_t k = 0; k < run.tags_count; k++) {
            if (fold_has(&authorized, run.tags[k].change) && fold_has(&all.tags, k) &&
                !fold_has(&known->tags, k)) {
                fleet_fail("node %u was not served %s", line[i], run.tags[k].name);
            }
        }
    }
}

static void count_outcomes(uint32_t node)
{
    const struct known *known = &run.known[node];
    const struct fold_set authorized = authorized_at(node);
    const struct fold_set unsealed = fold_authorized(&known->view.changes, &(struct fold_set){{0}});
    fleet.counts[FLEET_EXCLUDING] += fold_includes(&authorized, &known->view.changes) ? 0 : 1;
    fleet.counts[FLEET_OVERTAKEN] += fold_includes(&unsealed, &authorized) ? 0 : 1;
    for (uint32_t i = 0; i < run.tags_count; i++) {
        if (fold_has(&authorized, run.tags[i].change)) {
            fleet.counts[FLEET_TAGS] += 1;
            fleet.counts[FLEET_TAGS_LOST] += fold_has(&known->tags, i) ? 0 : 1;
        }
    }
}

/* No row of another copy remains. An empty leaf stays only with the change that wrote it last. */
static void check_rows(uint32_t node, struct msy_store_txn *txn)
{
    struct msy_store_each name = {.txn = txn, .table = MSY_TABLE_NAMES};
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_STATE};
    struct msy_record record;
    struct msy_leaf leaf;
    while (msy_store_each(&name)) {
        const uint32_t copy = msy_get_be32(name.key.data);
        if (copy != 0 && copy != run.known[node].copy) {
            fleet_fail("residue at node %u: a row of type %u in copy %u", node, name.key.data[4],
                       copy);
        }
    }
    msy_leaf_init(&leaf, &club->alloc);
    while (msy_store_each(&row)) {
        msy_leaf_reset(&leaf);
        MUST(msy_leaf_read(&leaf, row.key, row.value));
        if (msy_get_be32(row.key.data) != run.known[node].copy ||
            (leaf.entries_count == 0 && !msy_leaf_is_folded(&leaf) &&
             msy_history_record(txn, leaf.last_lsn, &record) != MESHSYNC_OK)) {
            fleet_fail("residue at node %u: the leaf %s", node,
                       row.key.data + MSY_STATE_PREFIX_BYTES);
        }
    }
    msy_leaf_fini(&leaf);
    MUST(name.status);
    MUST(row.status);
}

/* The log may keep only pinned changes. Those with data must be live, excluded or tips. */
static void check_no_residue(uint32_t node)
{
    static struct msy_pinned pinned;
    const struct known *known = &run.known[node];
    const struct fold_set authorized = authorized_at(node);
    struct fold_set needed = known->view.tips;
    struct msy_store_txn *txn = fleet_read(node);
    struct msy_record record;
    struct msy_store_stats stats;
    (void)fold_state(&authorized, &needed);
    if (known->view.snapshots != 1) {
        fleet_fail("residue at node %u: %u snapshots", node, known->view.snapshots);
    }
    for (uint64_t lsn = 1; msy_history_record_from(txn, &lsn, &record) == MESHSYNC_OK; lsn++) {
        const uint32_t index = (uint32_t)model_find_hash(&fold_history, record.hash);
        const struct msy_change *change = &fold_history.changes[index].parsed;
        struct msy_tip tip = {.actor = change->header.actor, .seq = change->header.seq};
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        MUST(msy_pins_union(txn, known->copy, &tip, &pinned));
        if (record.space != known->copy || !pinned.present ||
            (msy_change_has_data(change->bytes) && fold_has(&authorized, index) &&
             !fold_has(&needed, index))) {
            fleet_fail("residue at node %u: change %u, %s, in copy %u of %u", node, index,
                       pinned.present ? "pinned" : "not pinned", record.space, known->copy);
        }
    }
    check_rows(node, txn);
    msy_store_abort(txn);
    MUST(msy_store_get_stats(club->nodes[node]->store, &stats));
    if (stats.entries[MSY_TABLE_BY_ACTOR] != stats.entries[MSY_TABLE_LOG]) {
        fleet_fail("residue at node %u: index rows", node);
    }
}

/* One more snapshot must leave nothing obsolete. The administrators return to provide a signer. */
static void seal_everything(uint32_t line[NODES], uint32_t count)
{
    for (uint32_t admin = 0; admin < ADMINS; admin++) {
        uint32_t place = 0;
        while (place < count && line[place] != admin) {
            place += 1;
        }
        line[place] = admin;
        count += place == count ? 1 : 0;
    }
    fleet_heal(line, count);
    grant(F, A, true);
    write_data(F, PUT);
    fleet_heal(line, count);
    fleet.nobody_signs = false;
    sign(A);
    fleet.nobody_signs = true;
    fleet_heal(line, count);
    for (uint32_t i = 0; i < count; i++) {
        /* Both ends of an interrupted download keep its image for a while. */
        MUST(meshsync_sim_clock_jump(club, line[i], 25 * 60 * MINUTE_MS));
        tick(line[i]);
        fleet_work(line[i], UINT32_MAX);
        discard(line[i], DISCARD_ALL, 1);
        tick(line[i]);
        fleet_work(line[i], UINT32_MAX);
    }
    check_converged(line, count);
    for (uint32_t i = 0; i < count; i++) {
        check_no_residue(line[i]);
    }
    verify(line[fleet_draw(count)]);
}

static void play(void)
{
    uint32_t line[NODES] = {F};
    set_up();
    for (uint32_t i = 0; i < STEPS; i++) {
        step();
    }
    fleet_note("healing");
    fleet.nobody_signs = true;
    for (uint32_t node = 0; node < run.nodes; node++) {
        tick(node);
        fleet_work(node, UINT32_MAX);
        check_with_tags(node);
    }
    const uint64_t signed_before = fleet.counts[FLEET_SIGNED];
    const uint32_t count = draw_line(line);
    fleet_heal(line, count);
    if (fleet.counts[FLEET_SIGNED] != signed_before) {
        fleet_fail("a node signed while the line healed");
    }
    const struct known survivors = pool(line, count);
    if (fold_includes(&survivors.view.changes, &run.setup)) { /* Or all have lost their disks. */
        check_converged(line, count);
        count_outcomes(line[0]);
        verify(line[fleet_draw(count)]);
        fleet_note("sealing everything");
        seal_everything(line, count);
    }
    for (uint32_t node = 0; node < run.nodes; node++) {
        for (uint32_t i = 0; i < run.backups_count[node]; i++) {
            msy_store_close(run.backups[node][i]);
        }
    }
    meshsync_sim_free(club);
}

/* ---- The tests ---- */

/* A failed schedule is abandoned without freeing it, so that the later seeds still run. */
static bool passes(uint64_t seed, bool networked)
{
    fleet.seed = seed;
    fleet.networked = networked;
    club_seed = seed + 1; /* For club_tell_seed(), after a crash. */
    if (setjmp(fleet.failed) != 0) {
        club_seed = 0;
        return false;
    }
    play();
    club_seed = 0;
    return true;
}

struct seeds {
    bool networked;
    uint64_t first, count;
};

static void test_random_schedules(void **state)
{
    /* Each count must be reached by a run of this many seeds. */
    static const struct {
        const char *name;
        uint64_t seeds;
    } counts[FLEET_COUNTS] = {{"snapshots signed", 10},
                              {"installs", 10},
                              {"joins", 50},
                              {"changes discarded", 10},
                              {"restores", 10},
                              {"lost disks", 10},
                              {"undos", 50},
                              {"redos", 100},
                              {"schedules with excluded changes", 100},
                              {"schedules with an overtaken revocation", 100},
                              {"tags", 50},
                              {"tags lost", 5000},
                              {"adoptions begun", 10},
                              {"downloads resumed", 100},
                              {"downloads rejected", 400},
                              {"tags fetched", 50}};
    struct seeds *seeds = *state;
    uint64_t failed = 0;
    bool reached = true;
    memset(fleet.counts, 0, sizeof fleet.counts);
    for (uint64_t i = 0; tries_go_on(i, &seeds->count); i++) {
        failed += passes(seeds->first + i, seeds->networked) ? 0 : 1;
    }
    print_message("%" PRIu64 " %s schedules from seed %" PRIu64 ": %" PRIu64 " failed",
                  seeds->count, seeds->networked ? "networked" : "direct", seeds->first, failed);
    for (uint32_t i = 0; i < (seeds->networked ? FLEET_ADOPTIONS : FLEET_COUNTS); i++) {
        print_message(", %" PRIu64 " %s", fleet.counts[i], counts[i].name);
        reached = reached && (fleet.counts[i] > 0 || seeds->count < counts[i].seeds);
    }
    print_message("\n");
    assert_int_equal(failed, 0);
    assert_true(reached);
}

/* Each of these schedules once failed. A change to the random choices invalidates the seeds. */
static void test_fixed_schedules(void **state)
{
    static const uint64_t seeds[] = {
        21,
        445, /* A join counted an excluded increment of the old copy's snapshot twice. */
        157, /* A revoked device that joined again showed its own excluded writes. */
        24,
        118,
        285, /* A tag was rewound over changes that came with an image. */
        229, /* A tag was not fetched after a compacted change was reinstated. */
        258,
        479,   /* A tag lost its data while its own change was excluded. */
        156,   /* An empty leaf stayed after its last writer was reinstated. */
        5139,  /* An install judged a signer by a decision outside its cut. */
        5361,  /* A swap came between reading a version and committing its tag. */
        26235, /* A value stayed hidden when it was reinstated together with an earlier clear. */
        75635, /* An install kept a counter undo that a dead reset had superseded. */
        1798744548141, /* A swap brought the revocation that a node was about to make. */
    };
    bool passed = true;
    (void)state;
    for (size_t i = 0; i < sizeof seeds / sizeof *seeds; i++) {
        passed = passes(seeds[i], false) && passed;
    }
    /* A reinstated device received its revocation before the causes of that change. */
    passed = passes(1798782758211, true) && passed;
    assert_true(passed);
}

static void write_field(uint32_t node, const char *key, enum write what)
{
    const meshsync_bytes parts[] = {msy_key_name("k"), msy_key_name(key)};
    const meshsync_path path = {parts, what == CLEAR ? 1 : 2};
    const meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = ++run.values};
    meshsync_txn *txn = NULL;
    MUST(meshsync_txn_begin(club_space(node), &txn, &fleet.error));
    MUST(what == PUT ? meshsync_txn_put(txn, "b", &path, &value, NULL, &fleet.error)
                     : meshsync_txn_delete(txn, "b", &path, NULL, &fleet.error));
    MUST(meshsync_txn_commit(txn, NULL, NULL, &fleet.error));
}

static void meet(uint32_t a, uint32_t b)
{
    fleet_heal((const uint32_t[]){a, b}, 2);
    (void)check(a);
    (void)check(b);
}

/* The watermark passes a clear that is authorized but not sealed. The leaves that it has emptied
 * are needed once it is excluded again. Random schedules hardly ever get here. */
static void test_a_reinstated_clear_is_excluded_again(void **state)
{
    (void)state;
    fleet.seed = 1;
    fleet.networked = false;
    if (setjmp(fleet.failed) != 0) {
        fail();
    }
    set_up();
    write_field(A, "1", PUT);
    write_field(A, "", CLEAR); /* Makes compaction look for empty leaves. */
    write_field(A, "0", PUT);
    meet(A, B);
    write_field(B, "", CLEAR);
    for (uint32_t admin = 0; admin < ADMINS; admin++) {
        MUST(meshsync_access_revoke(club_space(admin), club_key_of(B), MESHSYNC_REVOKE_DEVICE,
                                    &fleet.error));
    }
    meet(A, B);
    sign(A);
    grant(A, B, false);
    discard(A, DISCARD_OTHERS, 0);
    assert_int_equal(check(A).cells[FOLD_FIELDS], 0);
    meet(A, F);
    assert_int_not_equal(check(A).cells[FOLD_FIELDS], 0);
    verify(A);
    meshsync_sim_free(club);
}

int main(int argc, char **argv)
{
    static const uint8_t no_founder[32];
    const uint64_t count = msy_min_u64(number_of("MESHSYNC_SCHEDULES", SEEDS_DEFAULT),
                                       number_of("MESHSYNC_TRIES", UINT64_MAX));
    struct seeds seeds = {false, number_of("MESHSYNC_SEED", 1), count};
    struct seeds networked = {true, seeds.first, 1 + count / NETWORKED_SHARE};
    const struct CMUnitTest chosen[] = {
        {"test_random_schedules", test_random_schedules, NULL, club_tell_seed, &seeds}};
    const struct CMUnitTest others[] = {
        cmocka_unit_test(test_a_reinstated_clear_is_excluded_again),
        cmocka_unit_test_teardown(test_fixed_schedules, club_tell_seed),
        {"test_networked_schedules", test_random_schedules, NULL, club_tell_seed, &networked}};
    if (argc == 4 && (strcmp(argv[1], "direct") == 0 || strcmp(argv[1], "networked") == 0)) {
        seeds = (struct seeds){argv[1][0] == 'n', strtoull(argv[2], NULL, 10),
                               strtoull(argv[3], NULL, 10)};
    }
    if (seeds.count == 0 ||
        (argc != 1 &&
         (argc != 4 || strcmp(argv[1], seeds.networked ? "networked" : "direct") != 0))) {
        print_error("usage: %s [direct|networked FIRST_SEED COUNT]\n", argv[0]);
        return 2;
    }
    fleet.verbose = number_of("MESHSYNC_VERBOSE", 0) != 0;
    model_init(&fold_history, no_founder);
    int failed = cmocka_run_group_tests(chosen, NULL, NULL);
    failed += argc == 1 ? cmocka_run_group_tests(others, NULL, NULL) : 0;
    model_fini(&fold_history);
    return failed;
}
