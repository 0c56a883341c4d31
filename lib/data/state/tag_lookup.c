/* SPDX-License-Identifier: Apache-2.0 */
/* Reads tag records, follows aliases, and resolves a tag to a cut of this node's log. */
#include "state/tag_lookup.h"

#include "base/error.h"
#include "base/limits.h"
#include "base/path_encoding.h"
#include "leaf/commit_request.h"
#include "leaf/control.h"
#include "leaf/lww_order.h"
#include "state/tag_excluded.h"
#include "state/tag_scope.h"
#include "state/tag_slices.h"
#include "wire/msgpack_check.h"

enum { TAG_SEARCH_STEPS = 16 }; /* A record usually follows its cut at once. */

size_t msy_tag_path(uint8_t path[MESHSYNC_PATH_BYTES_MAX], meshsync_bytes name)
{
    size_t len = 0;
    (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, msy_key_name("tag"));
    if (name.len > 0) {
        (void)msy_path_append(path, &len, MESHSYNC_PATH_BYTES_MAX, name);
    }
    return len;
}

/* ---- Parsing records ---- */

static bool tag_take_name(meshsync_bytes text, char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    if (text.len == 0 || text.len > MESHSYNC_NAME_BYTES_MAX ||
        memchr(text.data, 0, text.len) != NULL) {
        return false;
    }
    memset(name, 0, MESHSYNC_NAME_BYTES_MAX + 1);
    memcpy(name, text.data, text.len);
    return true;
}

bool msy_tag_name_in(meshsync_bytes path, char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    enum { WORD_BYTES = 5, END_BYTES = 2 }; /* The encoded path around the name. */
    return msy_control_is(path, "tag") && path.len > WORD_BYTES + END_BYTES &&
           tag_take_name(msy_bytes(path.data + WORD_BYTES, path.len - WORD_BYTES - END_BYTES),
                         name);
}

static bool tag_parse_head(meshsync_bytes payload, struct msy_cursor *cursor, uint32_t *count)
{
    uint64_t version = 0;
    meshsync_bytes array;
    if (!msy_control_array(payload, &array)) {
        return false;
    }
    msy_cursor_init(cursor, array);
    return msy_mp_array(cursor, count) && *count >= 2 && msy_mp_uint(cursor, &version) &&
           version == 1;
}

/* The record is [1, target name] for an alias, or [1, tips, digest, note] for a tag. In a
 * version 3 space, the excluded changes follow. */
static bool tag_parse(meshsync_bytes payload, struct msy_tag *tag)
{
    struct msy_cursor cursor;
    uint32_t count = 0;
    meshsync_bytes other;
    memset(tag, 0, sizeof *tag);
    if (!tag_parse_head(payload, &cursor, &count)) {
        return false;
    }
    struct msy_cursor alias = cursor;
    if (msy_mp_str(&alias, &other)) {
        return tag_take_name(other, tag->of);
    }
    if (count < 4 || !msy_cut_parse_tips(&cursor, &tag->tips) ||
        !msy_mp_bin_copy(&cursor, tag->digest, sizeof tag->digest) ||
        !msy_mp_str(&cursor, &tag->note)) {
        return false;
    }
    tag->lists_excluded = count > 4 && msy_mp_bin(&cursor, &other) &&
                          other.len % MSY_CERT_RANGE_BYTES == 0 &&
                          other.len / MSY_CERT_RANGE_BYTES <= MSY_CERT_RANGES_MAX;
    tag->excluded = tag->lists_excluded ? other : msy_bytes(NULL, 0);
    if (tag->note.len > MESHSYNC_TAG_NOTE_BYTES_MAX ||
        (tag->note.len > 0 && memchr(tag->note.data, 0, tag->note.len) != NULL)) {
        tag->note = msy_bytes(NULL, 0); /* Ignore the note. This release never writes one in this
                                           form. */
    }
    return true;
}

struct tag_one {
    struct msy_tag tag;
    struct msy_sibling_order order;
    struct msy_tag_scope scope;
};

/*
 * Returns true if the record `one` wins over the record `best`, which concurrently defines the same
 * name. Between two aliases, the last writer wins. Sets *clash if the records are two tags with
 * different cuts or scopes, or a tag and an alias. Such records cannot be merged, because tags are
 * immutable.
 */
static bool tag_replaces(const struct tag_one *one, const struct tag_one *best, bool *clash)
{
    const bool alias = one->tag.of[0] != '\0';
    const bool best_alias = best->tag.of[0] != '\0';
    const bool later = msy_sibling_compare(&one->order, &best->order) > 0;
    if (alias && best_alias) {
        return later;
    }
    if (alias || best_alias || !msy_bytes_equal(one->tag.tips.items, best->tag.tips.items) ||
        strcmp(one->scope.collection, best->scope.collection) != 0) {
        *clash = true;
    }
    return !alias && (best_alias || !later);
}

static meshsync_status tag_read_entry(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                      bool alone, struct tag_one *one)
{
    meshsync_bytes payload;
    memset(&one->order, 0, sizeof one->order);
    meshsync_status status = msy_control_payload(txn, entry, &payload);
    if (status == MESHSYNC_OK && !alone) {
        status = msy_control_order(txn, entry, &one->order);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (status == MESHSYNC_OK &&
        (entry->kind != MSY_CONTROL_KIND_VALUE || !tag_parse(payload, &one->tag))) {
        return MESHSYNC_E_NOT_FOUND;
    }
    msy_tag_scope_parse(status == MESHSYNC_OK && !alone ? payload : msy_bytes(NULL, 0),
                        &one->scope);
    one->tag.lsn = entry->lsn;
    return status;
}

static meshsync_status tag_from_leaf(struct msy_store_txn *txn, const struct msy_leaf *leaf,
                                     struct msy_tag *tag)
{
    struct tag_one best;
    struct tag_one one;
    bool clash = false;
    bool found = false;
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        meshsync_status status =
            tag_read_entry(txn, &leaf->entries[i], leaf->entries_count == 1, &one);
        if (status == MESHSYNC_E_NOT_FOUND) {
            continue;
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (!found || tag_replaces(&one, &best, &clash)) {
            best = one;
        }
        found = true;
    }
    if (!found) {
        return MESHSYNC_E_NOT_FOUND;
    }
    *tag = best.tag;
    tag->clash = clash;
    return MESHSYNC_OK;
}

static meshsync_status tag_read(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes value,
                                struct msy_tag *tag)
{
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    meshsync_status status = msy_store_flag_leaf(txn, key, msy_leaf_read(&leaf, key, value));
    if (status == MESHSYNC_OK) {
        status = tag_from_leaf(txn, &leaf, tag);
    }
    msy_leaf_fini(&leaf);
    return status;
}

/* ---- Lookup by name ---- */

static meshsync_status tag_get(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                               uint8_t bytes[MSY_KEY_BYTES_MAX], meshsync_bytes *key,
                               meshsync_bytes *value)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    uint32_t control = 0;
    if (name.len == 0 || name.len > MESHSYNC_NAME_BYTES_MAX) {
        return MESHSYNC_E_NOT_FOUND;
    }
    meshsync_status status = msy_control_number(txn, space, msy_bytes(NULL, 0), &control);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *key = msy_key_state(bytes, space, control, msy_bytes(path, msy_tag_path(path, name)));
    return msy_store_get(txn, MSY_TABLE_STATE, *key, value);
}

meshsync_status msy_tag_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                             struct msy_tag *tag)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes key;
    meshsync_bytes value;
    meshsync_status status = tag_get(txn, space, name, bytes, &key, &value);
    if (status == MESHSYNC_OK) {
        status = tag_read(txn, key, value, tag);
    }
    return status == MESHSYNC_OK && !tag_take_name(name, tag->name) ? MESHSYNC_E_NOT_FOUND : status;
}

/* Parses one row of a tag listing. Skips deleted tags, and names that are invalid in this
 * release. */
static meshsync_status tag_read_row(const struct msy_control_row *row, void *out)
{
    struct msy_tag *tag = (struct msy_tag *)out;
    meshsync_status status = tag_read(row->txn, row->key, row->value, tag);

    return status == MESHSYNC_OK && !tag_take_name(row->name, tag->name) ? MESHSYNC_E_NOT_FOUND
                                                                         : status;
}

meshsync_status msy_tag_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                             struct msy_tag *tag)
{
    return msy_control_next(txn, space, "tag", after, tag_read_row, tag);
}

/* True if a row has a tag, or none any more. It parses no tips, which list every device. */
static bool tag_lacks_alias(struct msy_store_txn *txn, meshsync_bytes key, meshsync_bytes value)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct msy_leaf leaf;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_leaf_init(&leaf, &alloc);
    bool lacks =
        msy_tag_name_in(
            msy_bytes(key.data + MSY_STATE_PREFIX_BYTES, key.len - MSY_STATE_PREFIX_BYTES), name) &&
        msy_leaf_read(&leaf, key, value) == MESHSYNC_OK;
    for (uint32_t i = 0; lacks && i < leaf.entries_count; i++) {
        struct msy_cursor cursor;
        meshsync_bytes part;
        uint32_t count = 0;
        lacks = msy_control_payload(txn, &leaf.entries[i], &part) == MESHSYNC_OK &&
                tag_parse_head(part, &cursor, &count) && !msy_mp_str(&cursor, &part);
    }
    msy_leaf_fini(&leaf);
    return lacks;
}

static meshsync_status tag_read_alias(const struct msy_control_row *row, void *out)
{
    const meshsync_status status = tag_read_row(row, out);
    return status == MESHSYNC_OK && ((struct msy_tag *)out)->of[0] == '\0' ? MESHSYNC_E_NOT_FOUND
                                                                           : status;
}

meshsync_status msy_tag_next_alias(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                   struct msy_tag *alias)
{
    static const struct msy_control_kind kind = {"tag", tag_read_alias, tag_lacks_alias};
    return msy_control_next_of(txn, space, &kind, after, alias);
}

void msy_tag_id(const struct msy_tag *tag, uint8_t id[MSY_TAG_ID_BYTES])
{
    uint8_t head[5] = {tag->lists_excluded ? 1 : 0};
    msy_put_be32(head + 1, tag->tips.count);
    const meshsync_bytes parts[] = {msy_key_name("meshsync tag 1"),
                                    {head, sizeof head},
                                    {tag->digest, sizeof tag->digest},
                                    tag->tips.items,
                                    tag->excluded};
    msy_hash(id, MSY_TAG_ID_BYTES, parts, sizeof parts / sizeof *parts);
}

bool msy_tag_may_be_in(meshsync_bytes change, struct msy_change_header *header)
{
    struct msy_cursor names;
    meshsync_bytes part;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint32_t count = 0;
    bool may = msy_change_parse_header(change, header, &part, &signature, &body) != MESHSYNC_OK ||
               !msy_change_collections(body, &names, &count);
    for (uint32_t i = 0; i < count && !may; i++) {
        may = !msy_mp_str(&names, &part) || part.len == 0;
    }
    return may;
}

/* Gets the first tag record of a change from op `index` on, unless compaction has found it
 * deleted. Returns E_NOT_FOUND if there is none. */
static meshsync_status tag_in_change(struct msy_store_txn *txn, uint64_t lsn, uint32_t index,
                                     struct msy_change *change, struct msy_tag *tag)
{
    enum { CHECKED_BYTES = 4096 }; /* Up to this size, damage cannot hide a tag. */
    struct msy_record record;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    if (status == MESHSYNC_OK && record.change.len > CHECKED_BYTES &&
        !msy_tag_may_be_in(record.change, &change->header)) {
        return MESHSYNC_E_NOT_FOUND;
    }
    status = status == MESHSYNC_OK ? msy_history_record(txn, lsn, &record) : status;
    if (status != MESHSYNC_OK || msy_record_is_stub(&record)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    status = msy_change_parse(change, record.change, NULL);
    for (; status == MESHSYNC_OK && index < change->ops_count; index++) {
        const struct msy_op *op = &change->ops[index];
        bool dead = true;
        if (op->kind == MSY_OP_VALUE && change->collections[op->collection].len == 0 &&
            msy_control_is(op->path, "tag") && tag_parse(op->payload, tag) &&
            msy_tag_name_in(op->path, tag->name)) {
            status = msy_history_dead(txn, record.space, lsn, index, &dead);
        }
        if (!dead) {
            tag->lsn = lsn;
            tag->index = index;
            tag->dormant = true;
            return status;
        }
    }
    return status == MESHSYNC_OK           ? MESHSYNC_E_NOT_FOUND
           : status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT
                                           : status;
}

static meshsync_status tag_next_dormant(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tag *tag)
{
    uint64_t lsn = tag->dormant ? tag->lsn : 0;
    uint32_t index = tag->dormant && tag->index != UINT32_MAX ? tag->index + 1 : 0;
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_change *change = (struct msy_change *)msy_new(&alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, &alloc);
    const uint64_t from = lsn;
    meshsync_status status = msy_tag_excluded_from(txn, space, &lsn);
    status = status == MESHSYNC_OK ? tag_in_change(txn, lsn, lsn == from ? index : 0, change, tag)
                                   : status;
    if (status == MESHSYNC_E_NOT_FOUND) { /* Continue with op 0 of the next change. */
        *tag = (struct msy_tag){.dormant = true, .lsn = lsn + 1, .index = UINT32_MAX};
    }
    msy_change_fini(change);
    msy_free(&alloc, change, sizeof *change);
    return status;
}

meshsync_status msy_tag_step(struct msy_store_txn *txn, uint32_t space, struct msy_tag *tag,
                             uint8_t id[MSY_TAG_ID_BYTES])
{
    char after[sizeof tag->name];
    memcpy(after, tag->name, sizeof after);
    meshsync_status status =
        tag->dormant ? MESHSYNC_E_END : msy_tag_next(txn, space, msy_key_name(after), tag);
    if (status == MESHSYNC_E_END && msy_store_has_excluded(txn)) {
        status = tag_next_dormant(txn, space, tag);
    }
    status = status == MESHSYNC_OK && tag->of[0] != '\0' ? MESHSYNC_E_NOT_FOUND : status;
    if (status == MESHSYNC_OK) {
        msy_tag_id(tag, id);
    }
    return status;
}

meshsync_status msy_tag_next_version(struct msy_store_txn *txn, uint32_t space, struct msy_tag *tag,
                                     uint8_t id[MSY_TAG_ID_BYTES])
{
    meshsync_status status;
    do {
        status = msy_tag_step(txn, space, tag, id);
    } while (status == MESHSYNC_E_NOT_FOUND);
    return status;
}

/* Gets a tag that the change at an LSN created and that is in effect. `id` may be NULL for any. */
static meshsync_status tag_created_at(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      const uint8_t *id, struct msy_change *change,
                                      struct msy_tag *tag)
{
    struct msy_tag written;
    meshsync_status status;
    for (uint32_t i = 0; (status = tag_in_change(txn, lsn, i, change, &written)) == MESHSYNC_OK;
         i = written.index + 1) {
        uint8_t found[MSY_TAG_ID_BYTES];
        status = msy_tag_find(txn, space, msy_key_name(written.name), tag);
        if (status == MESHSYNC_OK && tag->lsn == lsn && tag->of[0] == '\0' && !tag->clash) {
            msy_tag_id(tag, found);
            if (id == NULL || memcmp(found, id, sizeof found) == 0) {
                break;
            }
        } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            break;
        }
    }
    return status;
}

/* Searches a few changes from *lsn on, which it advances: forwards for the tag `id`, or backwards
 * for any if that is NULL. */
static meshsync_status tag_search_log(struct msy_store_txn *txn, uint32_t space, uint64_t *lsn,
                                      const uint8_t *id, struct msy_tag *tag)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    struct msy_change *change = (struct msy_change *)msy_new(&alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, &alloc);
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    const uint32_t mark = msy_store_mark(txn);
    for (int left = TAG_SEARCH_STEPS; left > 0 && *lsn > 0 && status == MESHSYNC_E_NOT_FOUND;
         left--) {
        struct msy_record record;
        msy_store_release(txn, mark);
        status = id != NULL ? msy_history_peek_from(txn, lsn, &record)
                            : msy_history_record_until(txn, lsn, &record);
        if (status == MESHSYNC_OK) {
            status = record.space == space ? tag_created_at(txn, space, *lsn, id, change, tag)
                                           : MESHSYNC_E_NOT_FOUND;
        }
        *lsn = status == MESHSYNC_E_END ? 0 : id != NULL ? *lsn + 1 : *lsn - 1;
    }
    msy_change_fini(change);
    msy_free(&alloc, change, sizeof *change);
    /* The search is only a short cut, so unrelated damage must not fail it. */
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_E_NOT_FOUND
                                                                          : status;
}

meshsync_status msy_tag_before(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                               struct msy_tag *tag)
{
    char after[sizeof tag->name] = "";
    char best[sizeof tag->name] = "";
    uint64_t best_lsn = 0;
    uint64_t next = lsn - 1;
    meshsync_status status = MESHSYNC_OK;
    /* The log and the list of tags are searched in turns, so that the shorter search decides. */
    for (uint32_t i = 0, mark = msy_store_mark(txn); status == MESHSYNC_OK; i++) {
        msy_store_release(txn, mark);
        if (i % TAG_SEARCH_STEPS == 0 &&
            ((status = tag_search_log(txn, space, &next, NULL, tag)) != MESHSYNC_E_NOT_FOUND ||
             next == 0)) {
            return status;
        }
        status = msy_tag_next(txn, space, msy_key_name(after), tag);
        memcpy(after, tag->name, sizeof after);
        if (status == MESHSYNC_OK && tag->of[0] == '\0' && !tag->clash && tag->lsn < lsn &&
            tag->lsn > best_lsn) {
            best_lsn = tag->lsn;
            memcpy(best, after, sizeof best);
        }
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT
               ? msy_tag_find(txn, space, msy_key_name(best), tag)
               : status;
}

/* Searches the tags in effect after a name. If that is empty, also searches the dormant ones. */
static meshsync_status tag_search(struct msy_store_txn *txn, uint32_t space, const char *after,
                                  const uint8_t id[MSY_TAG_ID_BYTES], struct msy_tag *tag)
{
    uint8_t found[MSY_TAG_ID_BYTES];
    meshsync_status status;
    enum { FEW_TAGS = 16 }; /* A search that is this short needs no hint. */
    uint64_t passed = 0;
    memset(tag, 0, sizeof *tag);
    memcpy(tag->name, after, strlen(after) + 1);
    do {
        status = msy_tag_step(txn, space, tag, found);
        status = tag->dormant && after[0] != '\0' ? MESHSYNC_E_END : status;
        if (status == MESHSYNC_OK && ++passed > FEW_TAGS) {
            (void)msy_tag_hint(txn, space, found, tag->lsn);
        }
    } while (status == MESHSYNC_E_NOT_FOUND ||
             (status == MESHSYNC_OK && memcmp(found, id, sizeof found) != 0));
    return status;
}

meshsync_status msy_tag_by_id(struct msy_store_txn *txn, uint32_t space,
                              const uint8_t id[MSY_TAG_ID_BYTES], struct msy_tag *tag)
{
    char name[sizeof tag->name];
    uint8_t found[MSY_TAG_ID_BYTES];
    memcpy(name, tag->name, sizeof name);
    meshsync_status status = msy_tag_find(txn, space, msy_key_name(name), tag);
    if (status == MESHSYNC_OK && tag->of[0] == '\0') {
        msy_tag_id(tag, found);
        if (memcmp(found, id, sizeof found) == 0) {
            return MESHSYNC_OK;
        }
    } else if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    struct msy_pinned_tag entry;
    status = msy_tag_table_lookup(txn, space, id, &entry);
    status = status == MESHSYNC_OK ? tag_search_log(txn, space, &entry.bound, id, tag) : status;
    if (status == MESHSYNC_E_NOT_FOUND) {
        uint64_t hint = msy_tag_hint(txn, space, id, 0);
        status = tag_search_log(txn, space, &hint, id, tag);
    }
    if (status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    /* Tags are usually sought in the order of their names. */
    status = tag_search(txn, space, name, id, tag);
    if (status == MESHSYNC_E_END && name[0] != '\0') {
        status = tag_search(txn, space, "", id, tag);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_E_NOT_FOUND : status;
}

/* ---- Resolving to a cut ---- */

meshsync_status msy_tag_resolve(struct msy_store_txn *txn, uint32_t space, const char *name,
                                struct msy_tag *tag, meshsync_error *error)
{
    char at[MESHSYNC_NAME_BYTES_MAX + 1] = {0};
    for (int i = 0; i <= MSY_TAG_ALIASES_MAX; i++) {
        const char *next = i == 0 ? name : at;
        meshsync_status status = msy_tag_find(txn, space, msy_key_name(next), tag);
        if (status == MESHSYNC_E_NOT_FOUND && i > 0) {
            return msy_fail(error, status,
                            "\"%s\" is an alias of \"%s\", but this node has no such tag; move the "
                            "alias, or wait for the tag to arrive",
                            name, next);
        }
        if (status == MESHSYNC_E_NOT_FOUND) {
            return msy_fail(error, status,
                            "there is no tag \"%.64s\" here, and it is not a time or version "
                            "token; if another node created the tag, wait until it has arrived",
                            name);
        }
        if (status != MESHSYNC_OK) {
            return msy_fail(error, status, "the tag \"%s\" cannot be read", next);
        }
        if (tag->clash) {
            return msy_fail(error, MESHSYNC_E_CONFLICT,
                            "two nodes concurrently created the tag \"%s\" for different data; "
                            "delete it and give each version its own name",
                            next);
        }
        if (tag->of[0] == '\0') {
            return MESHSYNC_OK;
        }
        memcpy(at, tag->of, sizeof at);
    }
    return msy_fail(
        error, MESHSYNC_E_STATE,
        "the alias \"%s\" forms a cycle or a chain of over %d aliases; point it at a tag", name,
        MSY_TAG_ALIASES_MAX);
}

/* Checks that this node still has all the data of a tag. If the node has received stubs, the log
 * cannot answer this, because stubs do not show what the compacted changes did. In that case, the
 * function computes the digest of the tag's cut and compares it with the digest in the tag. */
static meshsync_status tag_prove(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_tag *tag, struct msy_cut *cut)
{
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    uint64_t entries = 0;
    meshsync_status status = msy_cut_in_log(cut, txn, space, MSY_WATERMARKS_HIGHEST);
    if (status != MESHSYNC_E_FORGOTTEN) {
        return status;
    }
    status = msy_cut_trust(cut, txn, space);
    if (status == MESHSYNC_OK) {
        status = msy_cut_digest(cut, txn, space, digest, &entries);
    }
    return status == MESHSYNC_OK && memcmp(digest, tag->digest, sizeof digest) != 0
               ? MESHSYNC_E_FORGOTTEN
               : status;
}

/* Completes the cut of a tag, for which the search has given `status` and `missing`. */
static meshsync_status tag_label_cut(const struct msy_tag *tag, meshsync_status status,
                                     uint64_t missing, struct msy_cut *cut)
{
    if (status != MESHSYNC_OK || missing > 0) {
        msy_cut_until(cut, 0);
        return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
    }
    cut->tagged = true;
    cut->lists_excluded = tag->lists_excluded;
    msy_tag_id(tag, cut->tag);
    return msy_buf_append(&cut->excluded, tag->excluded.data, tag->excluded.len);
}

meshsync_status msy_tag_log_cut(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_tag *tag, struct msy_cut *cut)
{
    uint64_t missing = 0;
    meshsync_status status = msy_cut_find(cut, txn, space, &tag->tips, &missing);
    status = tag_label_cut(tag, status, missing, cut);
    return status == MESHSYNC_OK ? msy_tag_excluded_compare(txn, space, cut) : status;
}

meshsync_status msy_tag_log_cut_some(struct msy_cut_search *search, struct msy_store_txn *txn,
                                     uint32_t space, const struct msy_tag *tag)
{
    uint8_t id[MSY_TAG_ID_BYTES];
    meshsync_status status = MESHSYNC_OK;
    msy_tag_id(tag, id);
    if (memcmp(id, search->cut.tag, sizeof id) != 0) {
        memcpy(search->cut.tag, id, sizeof id);
        search->stage = MSY_SEARCH_EPOCHS;
    }
    if (search->stage < MSY_SEARCH_EXCLUDED) {
        uint64_t missing = 0;
        status = msy_cut_find_some(search, txn, space, &tag->tips, &missing);
        if (status == MESHSYNC_E_BUSY) {
            return status;
        }
        status = tag_label_cut(tag, status, missing, &search->cut);
        search->stage = MSY_SEARCH_EXCLUDED;
        search->flips = (struct msy_flip_position){0};
    }
    if (status == MESHSYNC_OK && search->stage == MSY_SEARCH_EXCLUDED) {
        status = msy_tag_excluded_compare_some(search, txn, space);
    }
    if (status != MESHSYNC_E_BUSY) {
        search->stage = status == MESHSYNC_OK ? MSY_SEARCH_DONE : MSY_SEARCH_EPOCHS;
    }
    return status;
}

meshsync_status msy_tag_cut(struct msy_store_txn *txn, uint32_t space, const struct msy_tag *tag,
                            struct msy_cut *cut, meshsync_error *error)
{
    struct msy_pinned_tag entry;
    msy_tag_id(tag, cut->tag);
    meshsync_status status = msy_tag_table_lookup(txn, space, cut->tag, &entry);
    status = status == MESHSYNC_OK ? msy_tag_log_cut(txn, space, tag, cut) : status;
    if (entry.state == MSY_PIN_HELD && (status == MESHSYNC_OK || status == MESHSYNC_E_FORGOTTEN ||
                                        status == MESHSYNC_E_NOT_FOUND)) {
        msy_buf_reset(&cut->excluded);
        return tag_label_cut(tag, MESHSYNC_OK, 0, cut);
    }
    if (status == MESHSYNC_OK) {
        status = msy_pin_is_fetched(entry.state) ? MESHSYNC_E_FORGOTTEN
                                                 : tag_prove(txn, space, tag, cut);
    }
    if (status == MESHSYNC_E_FORGOTTEN && entry.state != MSY_PIN_MISSING) {
        return msy_fail(error, MESHSYNC_E_BUSY,
                        "the data of the tag \"%s\" is not here yet, and must be fetched from a "
                        "peer; wait until this node has synced",
                        tag->name);
    }
    if (status == MESHSYNC_E_FORGOTTEN) {
        return msy_fail(error, status,
                        "the tag \"%s\" needs changes that were compacted before it reached this "
                        "node, and no peer had its data; connect to the node that created it",
                        tag->name);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return msy_fail(error, status,
                        "the tag \"%s\" needs changes that have not arrived yet; wait for them, or "
                        "read it on another node",
                        tag->name);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status, "the changes of the tag \"%s\" cannot be read", tag->name);
}

/* True if the data of a tag that is not newer than `lsn` is still being fetched or checked. */
static bool tag_is_awaited(meshsync_bytes table, uint64_t lsn)
{
    for (uint32_t i = 0; i < msy_tag_table_count(table); i++) {
        const struct msy_pinned_tag entry = msy_tag_table_at(table, i);
        if (entry.bound <= lsn &&
            (entry.state == MSY_PIN_WANTED || entry.state == MSY_PIN_PROVING)) {
            return true;
        }
    }
    return false;
}

bool msy_tag_any_awaited(struct msy_store_txn *txn, uint32_t space)
{
    meshsync_bytes table;
    return msy_tag_table_get(txn, space, &table) == MESHSYNC_OK &&
           tag_is_awaited(table, UINT64_MAX);
}

meshsync_status msy_tag_arrived(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_tip *tip, bool *arrived)
{
    struct msy_record record = {.flags = 0};
    meshsync_bytes table;
    uint64_t lsn = 0;
    meshsync_status status = msy_tag_table_get(txn, space, &table);
    if (status != MESHSYNC_OK || table.len == 0) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* Reads report it. */
    }
    status = msy_history_find(txn, space, &tip->actor, tip->seq, NULL, &lsn);
    status = status == MESHSYNC_OK ? msy_history_record_raw(txn, lsn, &record) : status;
    lsn = status == MESHSYNC_OK ? lsn : UINT64_MAX;
    *arrived = *arrived && ((record.flags & MSY_RECORD_LOCAL) != 0 || !tag_is_awaited(table, lsn));
    return status == MESHSYNC_E_FORGOTTEN || status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_tag_find_cut(struct msy_store_txn *txn, uint32_t space, const char *name,
                                 struct msy_cut *cut, meshsync_error *error)
{
    struct msy_tag tag = {.lsn = 0};
    meshsync_status status = msy_tag_resolve(txn, space, name, &tag, error);
    return status == MESHSYNC_OK ? msy_tag_cut(txn, space, &tag, cut, error) : status;
}

/* Writes a context: u8 1, the first bytes of the store id, then a varint LSN and a varint index for
 * each record. */
static meshsync_status tag_put_context(struct msy_store_txn *txn, const struct msy_leaf *leaf,
                                       struct msy_buf *out)
{
    meshsync_bytes id;
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_STORE_ID), &id);
    if (status != MESHSYNC_OK || id.len < MSY_CONTEXT_STORE_BYTES) {
        return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, 1);
    (void)msy_buf_append(out, id.data, MSY_CONTEXT_STORE_BYTES);
    for (uint32_t i = 0; i < leaf->entries_count; i++) {
        (void)msy_buf_append_varint(out, leaf->entries[i].lsn);
        (void)msy_buf_append_varint(out, leaf->entries[i].index);
    }
    return msy_buf_end(out, start);
}

meshsync_status msy_tag_context(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_buf *out)
{
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes key;
    meshsync_bytes value;
    struct msy_leaf leaf;
    meshsync_status status = tag_get(txn, space, name, bytes, &key, &value);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_leaf_init(&leaf, out->alloc);
    status = msy_store_flag_leaf(txn, key, msy_leaf_read(&leaf, key, value));
    if (status == MESHSYNC_OK) {
        status = leaf.entries_count == 0 ? MESHSYNC_E_NOT_FOUND : tag_put_context(txn, &leaf, out);
    }
    msy_leaf_fini(&leaf);
    return status;
}
