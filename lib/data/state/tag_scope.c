/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the scope of a tag from its record, and finds the earlier tags of a scope. */
#include "state/tag_scope.h"

#include "leaf/control.h"
#include "wire/msgpack_check.h"

enum { SCOPE_POSITION = 5 }; /* The number of elements before it in a record. */
/* Beyond this many tags of other scopes, a comparison costs more than reading one collection. */
enum { SCOPE_PASSED_TAGS_MAX = 64 };

void msy_tag_scope_parse(meshsync_bytes payload, struct msy_tag_scope *scope)
{
    struct msy_cursor cursor;
    meshsync_bytes part;
    uint32_t count = 0;
    memset(scope, 0, sizeof *scope);
    if (!msy_control_array(payload, &part)) {
        return;
    }
    msy_cursor_init(&cursor, part);
    bool has = msy_mp_array(&cursor, &count) && count > SCOPE_POSITION;
    for (int i = 0; has && i < SCOPE_POSITION; i++) {
        has = msy_mp_raw(&cursor, &part);
    }
    if (has && msy_mp_str(&cursor, &part) && part.len > 0 && part.len <= MESHSYNC_NAME_BYTES_MAX &&
        memchr(part.data, 0, part.len) == NULL) {
        memcpy(scope->collection, part.data, part.len);
    }
}

meshsync_status msy_tag_record_finish(struct msy_buf *out, bool lists_excluded,
                                      meshsync_bytes excluded, const struct msy_tag_scope *scope)
{
    const bool has_scope = scope->collection[0] != '\0';
    const size_t start = msy_buf_begin(out);
    if (lists_excluded || has_scope) {
        out->data[0] += 1; /* It counts the elements. */
        (void)(lists_excluded ? msy_mp_put_bin(out, excluded) : msy_mp_put_nil(out));
    }
    if (has_scope) {
        out->data[0] += 1;
        (void)msy_mp_put_str(out, msy_key_name(scope->collection));
    }
    return msy_buf_end(out, start);
}

static meshsync_status scope_of_dormant(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                        const struct msy_tag *tag, struct msy_tag_scope *scope)
{
    struct msy_record record;
    struct msy_change *change = msy_new(alloc, sizeof *change);
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, alloc);
    meshsync_status status = msy_history_record(txn, tag->lsn, &record);
    status = status == MESHSYNC_OK ? msy_change_parse(change, record.change, NULL) : status;
    if (status == MESHSYNC_OK && tag->index < change->ops_count) {
        msy_tag_scope_parse(change->ops[tag->index].payload, scope);
    }
    msy_change_fini(change);
    msy_free(alloc, change, sizeof *change);
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

static meshsync_status scope_of_live(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                     uint32_t space, const struct msy_tag *tag,
                                     struct msy_tag_scope *scope)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_leaf leaf;
    meshsync_bytes payload;
    msy_leaf_init(&leaf, alloc);
    meshsync_status status = msy_control_leaf(
        txn, space, msy_bytes(path, msy_tag_path(path, msy_key_name(tag->name))), &leaf);
    for (uint32_t i = 0; status == MESHSYNC_OK && i < leaf.entries_count; i++) {
        if (leaf.entries[i].lsn == tag->lsn &&
            (status = msy_control_payload(txn, &leaf.entries[i], &payload)) == MESHSYNC_OK) {
            msy_tag_scope_parse(payload, scope);
        }
    }
    msy_leaf_fini(&leaf);
    return status;
}

meshsync_status msy_tag_scope_get(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag *tag, struct msy_tag_scope *scope)
{
    struct msy_alloc alloc;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    memset(scope, 0, sizeof *scope);
    return tag->name[0] == '\0' ? MESHSYNC_OK
           : tag->dormant       ? scope_of_dormant(txn, &alloc, tag, scope)
                                : scope_of_live(txn, &alloc, space, tag, scope);
}

meshsync_status msy_tag_scoped_id(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tag *tag, uint8_t id[MSY_TAG_ID_BYTES])
{
    struct msy_tag_scope scope;
    uint8_t plain[MSY_TAG_ID_BYTES];
    const meshsync_status status = msy_tag_scope_get(txn, space, tag, &scope);
    msy_tag_id(tag, id);
    if (scope.collection[0] != '\0') {
        memcpy(plain, id, sizeof plain);
        const meshsync_bytes parts[] = {{plain, sizeof plain}, msy_key_name(scope.collection)};
        msy_hash(id, MSY_TAG_ID_BYTES, parts, sizeof parts / sizeof *parts);
    }
    return status;
}

meshsync_status msy_tag_scope_before(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_tag *tag, struct msy_tag *before)
{
    struct msy_tag_scope wanted, found;
    uint64_t lsn = tag->lsn;
    meshsync_status status = msy_tag_scope_get(txn, space, tag, &wanted);
    for (int i = 0; status == MESHSYNC_OK && i <= SCOPE_PASSED_TAGS_MAX; i++) {
        status = msy_tag_before(txn, space, lsn, before);
        status = status == MESHSYNC_OK ? msy_tag_scope_get(txn, space, before, &found) : status;
        if (status != MESHSYNC_OK || msy_tag_scope_has(&found, wanted.collection)) {
            return status;
        }
        lsn = before->lsn;
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_NOT_FOUND : status;
}
