/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the common ancestors of siblings.
 *
 * The log has each write after those that it replaced. One walk back through the writes of a key
 * therefore passes marks from the siblings to all their ancestors.
 */
#include "table/ancestors.h"

#include "base/dynamic_array.h"
#include "secure/crypto.h"

enum {
    ANCESTOR_OF_LAST = 1,
    ANCESTOR_OF_OTHERS = 2,
    ANCESTOR_OF_BOTH = 3,
    ANCESTOR_OF_BASE = 4,
    ANCESTOR_OF_DELETE = 8
};

/* A change whose write the walk has yet to reach. */
struct ancestor {
    struct msy_actor actor;
    uint64_t seq;
    uint32_t marks;
};

/* Only this many writes are compared. Without an equal pair among them, the bases stay apart. */
enum { ANCESTOR_WRITES_MAX = 64 };

/* A write that only one side descends from. */
struct ancestor_write {
    uint8_t hash[16]; /* Of its value. */
    uint32_t side;
};

struct ancestors {
    meshsync_table *table;
    struct msy_pathlog *past;
    struct ancestor *open;
    uint32_t count, cap;
    meshsync_value *found;
    size_t found_count;
    struct ancestor_write writes[ANCESTOR_WRITES_MAX];
    uint32_t writes_count;
    meshsync_value shared; /* The latest row that both sides have written, or all zeros. */
    bool deleted;          /* True if a node deleted an ancestor. */
};

static meshsync_status ancestors_mark(struct ancestors *at, struct ancestor ancestor)
{
    if (!msy_array_grow(at->table->catalog.alloc, &at->open, &at->cap, at->count + 1,
                        sizeof ancestor)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->open[at->count++] = ancestor;
    return MESHSYNC_OK;
}

static uint32_t ancestors_take(struct ancestors *at, const struct msy_pathlog_change *change)
{
    uint32_t marks = 0;
    for (uint32_t i = at->count; i-- > 0;) {
        if (at->open[i].seq == change->seq && msy_actor_equal(&at->open[i].actor, &change->actor)) {
            marks |= at->open[i].marks;
            at->open[i] = at->open[--at->count];
        }
    }
    return marks;
}

/* Returns true if earlier writes can still change the result. */
static bool ancestors_remain(const struct ancestors *at)
{
    uint32_t marks = 0;
    for (uint32_t i = 0; i < at->count; i++) {
        marks |= (at->open[i].marks & ANCESTOR_OF_BASE) == 0 ? at->open[i].marks : 0;
    }
    marks &= ANCESTOR_OF_BOTH;
    return at->found_count > 0 ? marks == ANCESTOR_OF_BOTH : marks != 0;
}

static meshsync_status ancestors_keep(struct ancestors *at, meshsync_bytes payload)
{
    const char *copy = msy_arena_text(&at->table->write_arena, payload);
    if (copy == NULL || at->found_count == MESHSYNC_ANCESTORS_MAX) {
        return copy == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_E_LIMIT;
    }
    (void)msy_value_decode_timed(msy_bytes(copy, payload.len), &at->found[at->found_count++]);
    return MESHSYNC_OK;
}

static meshsync_status ancestors_compare(struct ancestors *at, meshsync_bytes payload,
                                         uint32_t side)
{
    struct ancestor_write own = {.side = side};
    meshsync_value value = {.type = 0};
    (void)msy_value_decode_timed(payload, &value);
    msy_hash(own.hash, sizeof own.hash, &value.bytes, 1);
    for (uint32_t i = 0; i < at->writes_count && value.bytes.len > 0; i++) {
        if (at->writes[i].side != side &&
            memcmp(at->writes[i].hash, own.hash, sizeof own.hash) == 0) {
            value.bytes.data =
                (const uint8_t *)msy_arena_text(&at->table->write_arena, value.bytes);
            at->shared = value;
            return value.bytes.data != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
        }
    }
    if (at->writes_count < ANCESTOR_WRITES_MAX) {
        at->writes[at->writes_count++] = own;
    }
    return MESHSYNC_OK;
}

/* Visits the ops that one change has at the key. Only the last one was ever visible. */
static meshsync_status ancestors_visit(struct ancestors *at,
                                       const struct msy_pathlog_change *change,
                                       const struct msy_pathlog_op *ops, uint32_t count)
{
    struct msy_pathlog_decoded op;
    meshsync_status status = MESHSYNC_OK;
    uint32_t marks = ancestors_take(at, change);
    msy_pathlog_read(change, &ops[count - 1], &op);
    const bool is_value = op.kind == MSY_OP_VALUE && !ops[count - 1].redacted;
    at->deleted |= (marks & ANCESTOR_OF_DELETE) != 0 && (marks & ANCESTOR_OF_BOTH) != 0;
    if (is_value && at->shared.bytes.len == 0 &&
        (marks == ANCESTOR_OF_LAST || marks == ANCESTOR_OF_OTHERS)) {
        status = ancestors_compare(at, op.payload, marks);
    }
    if ((marks & (ANCESTOR_OF_BOTH | ANCESTOR_OF_BASE)) == ANCESTOR_OF_BOTH) {
        status = is_value ? ancestors_keep(at, op.payload) : MESHSYNC_E_FORGOTTEN;
        marks |= ANCESTOR_OF_BASE;
    }
    marks |= is_value ? 0 : ANCESTOR_OF_DELETE;
    for (uint32_t i = 0; i < count && marks != 0; i++) {
        msy_pathlog_read(change, &ops[i], &op);
        for (uint32_t left = op.kills_count; left > 0 && status == MESHSYNC_OK; left--) {
            struct msy_ref ref;
            uint32_t index = 0;
            msy_pathlog_next_kill(change, &op, &ref, &index);
            status = ancestors_mark(at, (struct ancestor){ref.actor, ref.seq, marks});
        }
    }
    (void)ancestors_take(at, change); /* Its ops may replace each other. */
    return status;
}

static meshsync_status ancestors_walk(struct ancestors *at, const meshsync_ancestry *ancestry,
                                      meshsync_bytes path, uint64_t lsn)
{
    at->found = msy_arena_take(&at->table->write_arena, MESHSYNC_ANCESTORS_MAX * sizeof *at->found);
    meshsync_status status = at->found != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (size_t i = 0; i < ancestry->siblings_count && status == MESHSYNC_OK; i++) {
        struct ancestor sibling = {.seq = ancestry->siblings[i].seq,
                                   .marks = i + 1 == ancestry->siblings_count ? ANCESTOR_OF_LAST
                                                                              : ANCESTOR_OF_OTHERS};
        memcpy(sibling.actor.id, ancestry->siblings[i].actor, sizeof sibling.actor.id);
        status = ancestors_mark(at, sibling);
    }
    while (status == MESHSYNC_OK && ancestors_remain(at)) {
        struct msy_pathlog_change *change = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = lsn != 0 ? msy_pathlog_change(at->past, lsn, &change) : MESHSYNC_E_FORGOTTEN;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(change, msy_key_name(at->table->name), path, &ops, &count);
            status = count > 0 ? ancestors_visit(at, change, ops, count) : MESHSYNC_E_FORGOTTEN;
            lsn = count > 0 && ops[0].before < lsn ? ops[0].before : 0;
        }
    }
    /* Several bases mean that both sides have merged them. Equal results count as one write. */
    if (status == MESHSYNC_OK && at->found_count > 1 && at->shared.bytes.len > 0) {
        at->found[0] = at->shared;
        at->found_count = 1;
    }
    return status == MESHSYNC_OK && at->found_count == 0 && at->deleted ? MESHSYNC_E_FORGOTTEN
                                                                        : status;
}

meshsync_status msy_ancestors_find(meshsync_table *table, struct msy_pathlog *past,
                                   meshsync_bytes path, uint64_t lsn, meshsync_ancestry *ancestry)
{
    struct ancestors at = {.table = table, .past = past};
    const meshsync_status status = ancestry->siblings_count <= MESHSYNC_ANCESTORS_MAX
                                       ? ancestors_walk(&at, ancestry, path, lsn)
                                       : MESHSYNC_E_LIMIT;
    msy_free(table->catalog.alloc, at.open, at.cap * sizeof *at.open);
    ancestry->ancestors = at.found;
    ancestry->ancestors_count = at.found_count;
    return status;
}
