/* SPDX-License-Identifier: Apache-2.0 */
/* Folds the original changes of a snapshot schedule, following docs/internals/format.md. */
#include "sim/snapshot_oracle.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "access/record_encoding.h"
#include "base/path_encoding.h"
#include "log/schema.h"
#include "wire/counter_ranges.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

struct model fold_history;

static struct fold_set chains[FOLD_MAX];

static struct data_op {
    uint32_t change, index, kind, cell;
    int64_t number;
    struct fold_set supersedes, cancels; /* Data ops. */
} ops[FOLD_MAX];
static uint32_t ops_count;

static struct decision {
    uint32_t change;
    bool revokes;
    meshsync_bytes path;
    struct fold_set exempt, supersedes; /* Changes. */
    struct fold_set subject;            /* All changes of the device. */
} decisions[FOLD_MAX];
static uint32_t decisions_count;

void fold_put(struct fold_set *set, uint32_t index)
{
    set->words[index / 64] |= UINT64_C(1) << index % 64;
}

void fold_join(struct fold_set *set, const struct fold_set *other)
{
    for (uint32_t i = 0; i < FOLD_WORDS; i++) {
        set->words[i] |= other->words[i];
    }
}

static void subtract(struct fold_set *set, const struct fold_set *other)
{
    for (uint32_t i = 0; i < FOLD_WORDS; i++) {
        set->words[i] &= ~other->words[i];
    }
}

bool fold_includes(const struct fold_set *set, const struct fold_set *other)
{
    struct fold_set both = *set;
    fold_join(&both, other);
    return memcmp(&both, set, sizeof both) == 0;
}

void fold_reset(void)
{
    model_truncate(&fold_history, 0);
    ops_count = 0;
    decisions_count = 0;
}

uint32_t fold_index(const struct msy_actor *actor, uint64_t seq)
{
    const int32_t index = model_find(&fold_history, actor, seq, NULL, 0);
    assert_true(index >= 0);
    return (uint32_t)index;
}

void fold_cover(struct fold_set *set, const struct msy_tip *tip)
{
    fold_join(set, &chains[fold_index(&tip->actor, tip->seq)]);
}

/* ---- Reading changes ---- */

static void read_clear(struct data_op *clear, uint32_t cells, meshsync_bytes vector)
{
    struct fold_set covered = {{0}};
    struct msy_cursor cursor;
    uint32_t count = 0;
    msy_cursor_init(&cursor, vector);
    assert_true(msy_mp_array(&cursor, &count));
    for (uint32_t i = 0; i < count; i++) {
        struct msy_tip tip = {.seq = 0};
        uint32_t two = 0;
        assert_true(msy_mp_array(&cursor, &two) &&
                    msy_mp_bin_copy(&cursor, tip.actor.id, sizeof tip.actor.id) &&
                    msy_mp_uint(&cursor, &tip.seq));
        fold_cover(&covered, &tip);
    }
    for (uint32_t i = 0; i < ops_count; i++) {
        if (ops[i].cell / cells == clear->cell / cells && fold_has(&covered, ops[i].change)) {
            fold_put(&clear->supersedes, i);
        }
    }
}

static void read_ranges(struct data_op *reset, meshsync_bytes ranges)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    assert_true(msy_ranges_open(&cursor, ranges, &count));
    for (; count > 0; count--) {
        struct msy_counter_range range;
        assert_true(msy_ranges_next(&cursor, &range));
        for (uint32_t i = 0; i < ops_count; i++) {
            const struct msy_change_header *of = &fold_history.changes[ops[i].change].parsed.header;
            if (ops[i].cell == reset->cell && msy_actor_equal(&of->actor, &range.actor) &&
                of->seq >= range.first && of->seq <= range.last) {
                fold_put(&reset->cancels, i);
            }
        }
    }
}

static uint32_t target_of(uint32_t change, const struct msy_kill *kill)
{
    const struct msy_ref *refs = fold_history.changes[change].parsed.refs;
    return kill->ref == 0 ? change
                          : fold_index(&refs[kill->ref - 1].actor, refs[kill->ref - 1].seq);
}

static void read_data_op(uint32_t change, uint32_t index)
{
    const struct msy_change *parsed = &fold_history.changes[change].parsed;
    const struct msy_op *op = &parsed->ops[index];
    const uint8_t last = op->path.data[op->path.len - 3];
    struct data_op made = {.change = change, .index = index, .kind = op->kind};
    meshsync_value value;
    made.cell = (uint32_t)((parsed->collections[op->collection].data[0] - 'a') * FOLD_FIELDS +
                           (last == 'k' ? 0 : last - '0'));
    for (uint32_t k = op->kills_first; k < op->kills_first + op->kills_count; k++) {
        const uint32_t target = target_of(change, &parsed->kills[k]);
        for (uint32_t i = 0; i < ops_count; i++) {
            if (ops[i].change == target && ops[i].index == parsed->kills[k].index) {
                fold_put(&made.supersedes, i);
            }
        }
    }
    if (op->kind == MSY_OP_CLEAR) {
        read_clear(&made, last == 'k' ? FOLD_FIELDS : 1, op->payload);
    } else if (op->kind == MSY_OP_RESET) {
        read_ranges(&made, op->payload);
    } else if (op->kind != MSY_OP_ERASE) {
        msy_value_decode(op->payload, &value);
        made.number = value.integer;
    }
    assert_true(ops_count < FOLD_MAX);
    ops[ops_count++] = made;
}

static bool is_about(const struct decision *decision, const uint8_t device[32])
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    return msy_path_append(path, &len, sizeof path, msy_key_name("access")) &&
           msy_path_append(path, &len, sizeof path, msy_bytes(device, 32)) &&
           msy_bytes_equal(decision->path, msy_bytes(path, len));
}

static void read_decision(uint32_t change, const struct msy_op *op)
{
    struct decision made = {.change = change, .path = op->path};
    struct msy_decision record;
    struct msy_tip tip;
    meshsync_value value;
    msy_value_decode(op->payload, &value);
    assert_true(msy_decision_read(value.bytes, &record));
    made.revokes = record.revokes;
    while (msy_decision_next_tip(&record.from, &tip)) {
        fold_cover(&made.exempt, &tip);
    }
    for (uint32_t k = op->kills_first; k < op->kills_first + op->kills_count; k++) {
        fold_put(&made.supersedes,
                 target_of(change, &fold_history.changes[change].parsed.kills[k]));
    }
    for (uint32_t i = 0; i < change && made.revokes; i++) {
        if (is_about(&made, fold_history.changes[i].device)) {
            fold_put(&made.subject, i);
        }
    }
    decisions[decisions_count++] = made;
}

void fold_add(meshsync_bytes bytes)
{
    const uint32_t index = fold_history.count;
    assert_true(index < FOLD_MAX);
    assert_int_equal(model_add(&fold_history, bytes), index);
    const struct model_change *change = &fold_history.changes[index];
    const struct msy_change *parsed = &change->parsed;
    for (uint32_t i = 0; i < change->causes_count; i++) {
        assert_true(change->causes[i] >= 0);
    }
    const bool continues = parsed->header.seq > 1 || parsed->header.has_predecessor;
    chains[index] = continues ? chains[change->causes[0]] : (struct fold_set){{0}};
    fold_put(&chains[index], index);
    for (uint32_t i = 0; i < decisions_count; i++) {
        if (decisions[i].revokes && is_about(&decisions[i], change->device)) {
            fold_put(&decisions[i].subject, index);
        }
    }
    for (uint32_t i = 0; i < parsed->ops_count; i++) {
        const struct msy_op *op = &parsed->ops[i];
        if (parsed->collections[op->collection].len > 0) {
            read_data_op(index, i);
        } else if (strcmp((const char *)op->path.data, "access") == 0) {
            read_decision(index, op);
        }
    }
}

/* ---- Folding ---- */

bool fold_is_closed(const struct fold_set *changes)
{
    bool closed = true;
    for (uint32_t i = 0; i < fold_history.count; i++) {
        const struct model_change *change = &fold_history.changes[i];
        for (uint32_t k = 0; fold_has(changes, i) && k < change->causes_count; k++) {
            closed = closed && fold_has(changes, (uint32_t)change->causes[k]);
        }
    }
    return closed;
}

void fold_seal(struct fold_set *sealed, const struct msy_cert *cert)
{
    struct fold_set cut = {{0}};
    struct fold_set excluded = {{0}};
    for (uint32_t i = 0; i < msy_cert_tips_count(cert); i++) {
        const struct msy_tip tip = msy_cert_tip(cert, i);
        fold_cover(&cut, &tip);
    }
    for (uint32_t i = 0; i < msy_cert_ranges_count(cert); i++) {
        const struct msy_cert_range range = msy_cert_range(cert, i);
        for (uint64_t seq = range.first; seq <= range.last.seq; seq++) {
            fold_put(&excluded, fold_index(&range.last.actor, seq));
        }
    }
    subtract(&cut, &excluded);
    fold_join(sealed, &cut);
}

bool fold_is_revoked(const struct fold_set *changes, const uint8_t device[32])
{
    struct fold_set current = *changes;
    for (uint32_t i = decisions_count; i > 0; i--) {
        const struct decision *decision = &decisions[i - 1];
        if (decision->revokes && fold_has(&current, decision->change) &&
            is_about(decision, device)) {
            return true;
        }
        if (fold_has(changes, decision->change)) {
            subtract(&current, &decision->supersedes);
        }
    }
    return false;
}

bool fold_was_revoked(const uint8_t device[32])
{
    for (uint32_t i = 0; i < decisions_count; i++) {
        if (decisions[i].revokes && is_about(&decisions[i], device)) {
            return true;
        }
    }
    return false;
}

struct fold_set fold_authorized(const struct fold_set *changes, const struct fold_set *sealed)
{
    struct fold_set authorized = *changes;
    for (uint32_t i = 0; i < decisions_count; i++) {
        if (!decisions[i].revokes || !fold_has(changes, decisions[i].change)) {
            continue;
        }
        struct fold_set excluded = decisions[i].subject;
        subtract(&excluded, &decisions[i].exempt);
        subtract(&excluded, sealed);
        for (uint32_t k = i + 1; k < decisions_count; k++) {
            if (fold_has(changes, decisions[k].change) &&
                fold_has(&decisions[k].supersedes, decisions[i].change)) {
                struct fold_set replaced = *changes;
                subtract(&replaced, &decisions[k].exempt);
                subtract(&excluded, &replaced);
            }
        }
        subtract(&authorized, &excluded);
    }
    return authorized;
}

struct fold_state fold_state(const struct fold_set *authorized, struct fold_set *live)
{
    struct fold_state state = {{0}};
    struct fold_set superseded = {{0}};
    struct fold_set cancelled = {{0}};
    for (uint32_t i = ops_count; i-- > 0;) { /* An op acts only on earlier ops. */
        const struct data_op *op = &ops[i];
        if (!fold_has(authorized, op->change)) {
            continue;
        }
        fold_join(&superseded, &op->supersedes);
        if (op->kind == MSY_OP_ADD) {
            state.cells[op->cell] += fold_has(&cancelled, i) ? 0 : op->number;
        } else if (!fold_has(&superseded, i) &&
                   (op->kind == MSY_OP_VALUE || op->kind == MSY_OP_RESET)) {
            state.cells[op->cell] += op->kind == MSY_OP_VALUE ? fold_mix(op->number) : 0;
            fold_join(&cancelled, &op->cancels);
            if (live != NULL) {
                fold_put(live, op->change);
            }
        }
    }
    return state;
}
