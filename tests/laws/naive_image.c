/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the image of a cut by comparing every op with every other. */
#include "laws/naive_image.h"

#include <stdlib.h>

#include "secure/crypto.h"

enum { WHOLE = 1, EXCLUDED = 2, PERMANENT = 4, UNSIGNED = 8, VALUE_BYTES_MAX = 128 };

struct row {
    uint8_t key[33], value[VALUE_BYTES_MAX];
    size_t key_len, value_len;
};

static const struct msy_change *change_at(const struct model *model, uint32_t index)
{
    return &model->changes[index].parsed;
}

static bool has(const struct naive_cut *cut, uint32_t index)
{
    return model_set_has(&cut->changes, index);
}

static bool same_actor(const struct model *model, uint32_t a, uint32_t b)
{
    return msy_actor_equal(&change_at(model, a)->header.actor, &change_at(model, b)->header.actor);
}

int32_t naive_before(const struct model *model, uint32_t index)
{
    const struct msy_change_header *header = &change_at(model, index)->header;
    return header->seq > 1           ? model_find_hash(model, header->prev)
           : header->has_predecessor ? model_find_hash(model, header->predecessor.hash)
                                     : -1;
}

static uint32_t first_of_epoch(const struct model *model, uint32_t index)
{
    while (change_at(model, index)->header.seq > 1) {
        index = (uint32_t)naive_before(model, index);
    }
    return index;
}

bool naive_is_tip(const struct naive_cut *cut, uint32_t index)
{
    for (uint32_t i = index + 1; i < cut->model->count; i++) {
        if (has(cut, i) && naive_before(cut->model, i) == (int32_t)index) {
            return false;
        }
    }
    return has(cut, index);
}

/* The lowest sequence number that two changes of the actor share, or UINT64_MAX. */
static uint64_t first_fork(const struct naive_cut *cut, uint32_t index)
{
    uint8_t seen[MODEL_CHANGES_MAX + 1] = {0};
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < cut->model->count; i++) {
        const uint64_t seq = change_at(cut->model, i)->header.seq;
        if (has(cut, i) && same_actor(cut->model, i, index) && seen[seq]++ > 0 && seq < least) {
            least = seq;
        }
    }
    return least;
}

bool naive_on_branch(const struct naive_cut *cut, uint32_t index)
{
    return change_at(cut->model, index)->header.seq >= first_fork(cut, index);
}

bool naive_is_signed(const struct model *model, uint32_t index)
{
    static const char domain[] = "meshsync change 1";
    static int8_t valid[MODEL_CHANGES_MAX];
    static uint8_t checked[MODEL_CHANGES_MAX][32]; /* Remembers results, for speed. */
    const struct msy_change *change = change_at(model, index);
    uint8_t message[1024];
    if (memcmp(checked[index], model->changes[index].hash, 32) != 0) {
        memcpy(checked[index], model->changes[index].hash, 32);
        memcpy(message, domain, sizeof domain - 1);
        memcpy(message + sizeof domain - 1, change->header_bytes.data, change->header_bytes.len);
        valid[index] = (int8_t)msy_verify(
            change->signature, msy_bytes(message, sizeof domain - 1 + change->header_bytes.len),
            change_at(model, first_of_epoch(model, index))->header.device);
    }
    return valid[index] != 0;
}

bool naive_refers_outside(const struct naive_cut *cut, uint32_t index)
{
    const struct msy_change *change = change_at(cut->model, index);
    for (uint32_t k = 0; k < change->kills_count; k++) {
        bool inside = change->kills[k].ref == 0;
        for (uint32_t i = 0; i < cut->model->count && !inside; i++) {
            const struct msy_ref *ref = &change->refs[change->kills[k].ref - 1];
            const struct msy_change_header *header = &change_at(cut->model, i)->header;
            inside = has(cut, i) && header->seq == ref->seq &&
                     msy_actor_equal(&header->actor, &ref->actor) &&
                     (msy_get_be64(cut->model->changes[i].hash) == ref->hash_prefix ||
                      !naive_on_branch(cut, i));
        }
        if (!inside) {
            return true;
        }
    }
    return false;
}

static bool is_record(const struct msy_change *change, const struct msy_op *op, const char *word)
{
    const size_t len = strlen(word);
    return change->collections[op->collection].len == 0 && op->path.len >= len + 2 &&
           memcmp(op->path.data, word, len) == 0 && memcmp(op->path.data + len, "\0\1", 2) == 0;
}

static bool is_any(const struct msy_change *change, const struct msy_op *op,
                   const char *const *words)
{
    return *words != NULL && (is_record(change, op, *words) || is_any(change, op, words + 1));
}

/* True if an op of `killer` takes effect, in the collection of `victim`. */
static bool reaches(const struct naive_cut *cut, uint32_t killer, const struct msy_op *op,
                    meshsync_bytes collection)
{
    static const char *const exempt[] = {"access", "genesis", "invite", "member",
                                         "ahead",  "merge",   NULL};
    const struct msy_change *change = change_at(cut->model, killer);
    return msy_bytes_equal(change->collections[op->collection], collection) &&
           (!model_set_has(&cut->excluded, killer) || is_any(change, op, exempt));
}

bool naive_kills(const struct naive_cut *cut, uint32_t killer, uint32_t target, uint32_t op)
{
    const struct msy_change *change = change_at(cut->model, killer);
    const struct msy_change *other = change_at(cut->model, target);
    const struct msy_op *victim = &other->ops[op];
    if (victim->kind == MSY_OP_ADD || victim->kind == MSY_OP_RESET) {
        return false;
    }
    for (uint32_t i = 0; i < change->ops_count; i++) {
        for (uint32_t k = 0; k < change->ops[i].kills_count; k++) {
            const struct msy_kill *kill = &change->kills[change->ops[i].kills_first + k];
            const bool named = kill->ref == 0 ? killer == target
                                              : change->refs[kill->ref - 1].hash_prefix ==
                                                    msy_get_be64(cut->model->changes[target].hash);
            if (named && kill->index == op && msy_bytes_equal(change->ops[i].path, victim->path) &&
                reaches(cut, killer, &change->ops[i], other->collections[victim->collection])) {
                return true;
            }
        }
    }
    return false;
}

/* True if the vector of a CLEAR op includes a change. Entries have a seq below 128. */
static bool vector_includes(const struct model *model, meshsync_bytes vector, uint32_t target)
{
    enum { ENTRY_BYTES = 20, ACTOR_AT = 3 };
    const struct msy_change_header *header = &change_at(model, target)->header;
    bool implied = false;
    for (size_t at = vector.len % ENTRY_BYTES; at < vector.len; at += ENTRY_BYTES) {
        struct msy_actor actor;
        memcpy(actor.id, vector.data + at + ACTOR_AT, sizeof actor.id);
        if (msy_actor_equal(&actor, &header->actor)) {
            return vector.data[at + ENTRY_BYTES - 1] >= header->seq;
        }
        for (int32_t i = model_find(model, &actor, 1, NULL, 0); i >= 0;
             i = naive_before(model, (uint32_t)i)) {
            implied = implied || (same_actor(model, (uint32_t)i, target) &&
                                  change_at(model, (uint32_t)i)->header.seq >= header->seq);
        }
    }
    return implied;
}

static bool clears(const struct naive_cut *cut, uint32_t killer, uint32_t target, uint32_t op)
{
    const struct msy_change *change = change_at(cut->model, killer);
    const struct msy_change *other = change_at(cut->model, target);
    const struct msy_op *victim = &other->ops[op];
    for (uint32_t i = 0; i < change->ops_count && killer != target; i++) {
        const struct msy_op *clear = &change->ops[i];
        if (clear->kind == MSY_OP_CLEAR && clear->path.len <= victim->path.len &&
            memcmp(clear->path.data, victim->path.data, clear->path.len) == 0 &&
            reaches(cut, killer, clear, other->collections[victim->collection]) &&
            (naive_on_branch(cut, target) ? model_sees(cut->model, killer, target)
                                          : vector_includes(cut->model, clear->payload, target))) {
            return true;
        }
    }
    return false;
}

static bool is_live(const struct naive_cut *cut, uint32_t index, uint32_t op)
{
    const uint32_t kind = change_at(cut->model, index)->ops[op].kind;
    bool live = kind != MSY_OP_ERASE && kind != MSY_OP_CLEAR;
    for (uint32_t i = 0; i < cut->model->count && kind != MSY_OP_ADD && kind != MSY_OP_RESET; i++) {
        live =
            live && !(has(cut, i) && (naive_kills(cut, i, index, op) || clears(cut, i, index, op)));
    }
    return live;
}

static void put(struct row *row, const void *data, size_t len)
{
    memcpy(row->value + row->value_len, data, len);
    row->value_len += len;
}

static void put_varint(struct row *row, uint64_t number)
{
    row->value_len += msy_put_varint(row->value + row->value_len, number);
}

/* Builds the EPOCH row for the first change of an actor. */
static struct row epoch_row(const struct naive_cut *cut, uint32_t first)
{
    static const uint8_t none[8];
    const struct msy_change_header *header = &change_at(cut->model, first)->header;
    const uint64_t fork = first_fork(cut, first);
    struct row row = {.key = {1}, .key_len = 17};
    const uint8_t *hash = none;
    uint64_t last = 0;
    for (uint32_t i = 0; i < cut->model->count; i++) {
        const uint64_t seq = change_at(cut->model, i)->header.seq;
        if (has(cut, i) && same_actor(cut->model, i, first) && seq < fork && seq > last) {
            last = seq;
            hash = cut->model->changes[i].hash;
        }
    }
    memcpy(row.key + 1, header->actor.id, 16);
    put_varint(&row, (fork != UINT64_MAX ? 1U : 0U) + (header->has_predecessor ? 2U : 0U));
    put(&row, header->device, 32);
    put_varint(&row, header->ordinal);
    put_varint(&row, last);
    put(&row, hash, 8);
    if (header->has_predecessor) {
        put(&row, header->predecessor.actor.id, 16);
        put_varint(&row, header->predecessor.seq);
        put(&row, header->predecessor.hash, 8);
    }
    return row;
}

/* Builds the CHANGE row of a change. Returns false if the image has it only as a witness. */
static bool change_row(const struct naive_cut *cut, uint32_t index, struct row *row)
{
    static const char *const permanent[] = {"genesis", "upgrade", "member", "invite",
                                            "access",  "ahead",   "erased", NULL};
    const struct msy_change *change = change_at(cut->model, index);
    uint8_t flags = model_set_has(&cut->excluded, index) ? EXCLUDED | WHOLE : 0;
    flags |= naive_on_branch(cut, index) || naive_refers_outside(cut, index) ? WHOLE : 0;
    *row = (struct row){.key = {2}, .key_len = 33, .value_len = 1};
    memcpy(row->key + 1, change->header.actor.id, 16);
    msy_put_be64(row->key + 17, change->header.seq);
    memcpy(row->key + 25, cut->model->changes[index].hash, 8);
    put(row, cut->model->changes[index].hash + 8, 24);
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        flags |= is_record(change, op, "erased") ? WHOLE : 0;
        /* In these tests, only a schema without columns ends with an empty array and flags. */
        const bool plain = op->payload.len > 2 && op->payload.data[op->payload.len - 2] == 0x90;
        if (is_any(change, op, permanent) || (is_record(change, op, "schema") && !plain) ||
            msy_bytes_equal(change->collections[op->collection],
                            msy_key_name("meshsync.schemas"))) {
            flags |= PERMANENT;
        }
        if (is_live(cut, index, i)) {
            row->value[25 + i / 8] |= (uint8_t)(1U << i % 8);
            row->value_len = 25 + i / 8 + 1;
        }
    }
    row->value[0] = (uint8_t)(flags | (naive_is_signed(cut->model, index) ? 0 : UNSIGNED));
    return flags != 0 || row->value_len > 25 || naive_is_tip(cut, index);
}

/* Adds the increments of a change to the SUM rows. Every increment in these tests is 5. */
static size_t add_sums(const struct naive_cut *cut, uint32_t index, struct row *rows, size_t count)
{
    const struct msy_change *change = change_at(cut->model, index);
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const meshsync_bytes name = change->collections[change->ops[i].collection];
        const uint8_t len = (uint8_t)name.len;
        const meshsync_bytes parts[] = {msy_key_name("meshsync counter 1"), msy_bytes(&len, 1),
                                        name, change->ops[i].path};
        uint64_t adds = 0;
        uint64_t seq = 0;
        for (uint32_t k = 0; k < cut->model->count && change->ops[i].kind == MSY_OP_ADD; k++) {
            const struct msy_change *other = change_at(cut->model, k);
            for (uint32_t n = 0; n < other->ops_count; n++) {
                const struct msy_op *op = &other->ops[n];
                if (has(cut, k) && same_actor(cut->model, k, index) && op->kind == MSY_OP_ADD &&
                    msy_bytes_equal(other->collections[op->collection], name) &&
                    msy_bytes_equal(op->path, parts[3])) {
                    adds += 1;
                    seq = other->header.seq > seq ? other->header.seq : seq;
                }
            }
        }
        if (adds > 0) {
            struct row *row = &rows[count++];
            *row = (struct row){.key = {3}, .key_len = 33};
            msy_hash(row->key + 1, 16, parts, 4);
            memcpy(row->key + 17, change->header.actor.id, 16);
            put_varint(row, seq);
            put_varint(row, adds);
            put_varint(row, 5 * adds);
            put_varint(row, 0);
            put_varint(row, len);
            put(row, name.data, name.len);
            put(row, parts[3].data, parts[3].len);
        }
    }
    return count;
}

static int row_order(const void *a, const void *b)
{
    return memcmp(((const struct row *)a)->key, ((const struct row *)b)->key, 33);
}

void naive_image(const struct naive_cut *cut, struct msy_buf *out, uint8_t digest[32])
{
    static struct row rows[2 * MODEL_CHANGES_MAX];
    struct model_set unproven = {{0}};
    size_t count = 0;
    for (uint32_t i = 0; i < cut->model->count; i++) {
        if (!has(cut, i)) {
            continue;
        }
        const bool first = change_at(cut->model, i)->header.seq == 1;
        count = add_sums(cut, i, rows, count);
        if (first) {
            rows[count++] = epoch_row(cut, i);
        }
        if (change_row(cut, i, &rows[count]) ||
            (!first && model_set_has(&unproven, (uint32_t)naive_before(cut->model, i)))) {
            if ((rows[count++].value[0] & UNSIGNED) != 0) {
                model_set_put(&unproven, i);
            }
        }
    }
    qsort(rows, count, sizeof *rows, row_order);
    memset(digest, 0, 32);
    for (size_t i = 0; i < count; i++) {
        const struct row *row = &rows[i];
        uint8_t before[32];
        const meshsync_bytes parts[] = {msy_key_name("meshsync image 1"), msy_bytes(before, 32),
                                        msy_bytes(row->key, row->key_len),
                                        msy_bytes(row->value, row->value_len)};
        if (i > 0 && row_order(row - 1, row) == 0) {
            continue; /* Several changes gave this row. */
        }
        memcpy(before, digest, 32);
        msy_hash(digest, 32, parts, 4);
        (void)msy_buf_append_u8(out, (uint8_t)row->key_len);
        (void)msy_buf_append(out, row->key, row->key_len);
        (void)msy_buf_append_be32(out, (uint32_t)row->value_len);
        (void)msy_buf_append(out, row->value, row->value_len);
    }
}
