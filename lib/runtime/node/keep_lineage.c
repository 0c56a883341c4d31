/* SPDX-License-Identifier: Apache-2.0 */
/* Brings the lineage records of a space in line with its tags. */
#include "node/keep_lineage.h"

#include "wire/value.h"

/* Tagging stays fast in a space without lineage. The next compaction examines all changes. */
enum { KEEP_PROBES = 1024, KEEP_RECENT_PROBES = 16384 };
/* These keep the change small. The next compaction handles the rest. */
enum { KEEP_DELETES_MAX = 16384, KEEP_REWRITE_BYTES = 1 << 20 };

/* Gets the LSN of the first change outside the last tag, or returns E_NOT_FOUND. */
static meshsync_status keep_first_unseen(struct msy_kept *kept, uint64_t *lsn)
{
    struct msy_tag last;
    /* With a fork, the tips would have to be resolved. */
    meshsync_status status =
        msy_store_forked(kept->txn) ? MESHSYNC_OK : msy_kept_cover_last_tag(kept, KEEP_PROBES);
    if (status == MESHSYNC_E_END) {
        status = msy_cut_first_lacking(kept->txn, kept->space, &kept->described, lsn);
        msy_vector_reset(&kept->described); /* The first record describes all changes. */
        return status;
    }
    status = status == MESHSYNC_OK ? msy_history_last_lsn(kept->txn, lsn) : status;
    status =
        status == MESHSYNC_OK ? msy_tag_before(kept->txn, kept->space, *lsn + 1, &last) : status;
    return status == MESHSYNC_OK
               ? msy_cut_first_beyond(kept->txn, kept->runs.alloc, kept->space, &last.tips, lsn)
               : status;
}

/* Clears *may_declare if no change outside the last tag declares lineage. That tag saw the rest. */
static meshsync_status keep_probe_recent(struct msy_kept *kept, bool *may_declare)
{
    struct msy_alloc *alloc = kept->runs.alloc;
    struct msy_change_header *header = msy_new(alloc, sizeof *header);
    meshsync_lineage lineage = {.job = NULL};
    struct msy_lineage_storage texts;
    msy_lineage_init(&texts, alloc);
    uint64_t lsn = 0;
    meshsync_status status = header != NULL ? keep_first_unseen(kept, &lsn) : MESHSYNC_E_NO_MEMORY;
    for (int i = 0; i < KEEP_RECENT_PROBES && status == MESHSYNC_OK && lineage.inputs_count == 0 &&
                    lineage.job == NULL && lineage.run == NULL;
         i++, lsn++) {
        struct msy_record record;
        status = msy_history_peek_from(kept->txn, &lsn, &record);
        if (status == MESHSYNC_OK && record.space == kept->space && !msy_record_is_stub(&record)) {
            status = msy_control_header(&record, header);
            status =
                status == MESHSYNC_OK ? msy_lineage_read(&texts, header->meta, &lineage) : status;
        }
    }
    msy_lineage_fini(&texts);
    msy_free(alloc, header, sizeof *header);
    *may_declare = status != MESHSYNC_E_END;
    return status == MESHSYNC_E_END || status == MESHSYNC_E_NOT_FOUND ||
                   status == MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : status;
}

meshsync_status msy_keep_draft(struct msy_store_txn *txn, uint32_t space, meshsync_bytes tips,
                               struct msy_buf *array)
{
    struct msy_kept kept;
    struct msy_cursor cursor;
    struct msy_decision_list list;
    msy_kept_init(&kept, array->alloc);
    kept.use = MSY_KEPT_TAG;
    msy_cursor_init(&cursor, tips);
    meshsync_status status =
        msy_cut_parse_tips(&cursor, &list) ? msy_kept_want(&kept, list) : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_kept_load(&kept, txn, space) : status;
    bool may_declare = true;
    if (status == MESHSYNC_OK && kept.records.len == 0) {
        status = keep_probe_recent(&kept, &may_declare);
    }
    status =
        status == MESHSYNC_OK && may_declare ? msy_kept_draft(&kept, KEEP_PROBES, array) : status;
    msy_kept_fini(&kept);
    return status;
}

struct msy_intent msy_keep_intent(meshsync_bytes array, uint8_t path[MESHSYNC_PATH_BYTES_MAX])
{
    uint8_t hash[MSY_KEPT_ID_CHARS / 2];
    char id[MSY_KEPT_ID_CHARS + 1];
    msy_hash(hash, sizeof hash, &array, 1);
    msy_hex_encode(id, hash, sizeof hash);
    return (struct msy_intent){.type = MSY_INTENT_PUT,
                               .path = {path, msy_kept_path(path, msy_key_name(id))},
                               .payload = array};
}

static meshsync_status keep_plan(struct msy_kept *kept, uint64_t from, struct msy_buf *array)
{
    struct msy_tag tag = {.lsn = 0};
    uint8_t id[MSY_TAG_ID_BYTES];
    bool has_work = kept->records.len > 0;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(kept->txn);
    while (status == MESHSYNC_OK) {
        msy_store_release(kept->txn, mark);
        status = msy_tag_next_version(kept->txn, kept->space, &tag, id);
        has_work = has_work || (status == MESHSYNC_OK && tag.lsn >= from);
        status = status == MESHSYNC_OK ? msy_kept_want(kept, tag.tips) : status;
    }
    status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    return status == MESHSYNC_OK && has_work ? msy_kept_draft(kept, UINT64_MAX, array) : status;
}

static meshsync_status keep_put(const struct msy_kept *kept, meshsync_bytes array,
                                struct msy_request *request)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    meshsync_status status = MESHSYNC_OK;
    if (array.len > 0) {
        struct msy_intent put = msy_keep_intent(array, path);
        const meshsync_value value = {.bytes = put.payload, .type = MESHSYNC_VALUE_MSGPACK};
        struct msy_buf payload;
        msy_buf_init(&payload, kept->runs.alloc, MESHSYNC_VALUE_BYTES_MAX);
        status = msy_value_encode(&value, &payload, NULL);
        put.payload = msy_buf_bytes(&payload);
        status = status == MESHSYNC_OK ? msy_request_add(request, &put) : status;
        msy_buf_fini(&payload);
    }
    return status;
}

/* Deletes the records that no tag needs, and replaces those that describe erased commits. */
static meshsync_status keep_delete(const struct msy_kept *kept, struct msy_request *request)
{
    const struct msy_kept_record *records = (void *)kept->records.data;
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t deletes = 0;
    size_t rewritten = 0;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < kept->records.len / sizeof *records && status == MESHSYNC_OK; i++) {
        const struct msy_intent drop = {
            .type = MSY_INTENT_DELETE,
            .path = {path, msy_kept_path(path, msy_bytes(records[i].id, sizeof records[i].id))}};
        if (!records[i].is_needed && deletes++ < KEEP_DELETES_MAX) {
            status = msy_request_add(request, &drop);
        } else if (records[i].is_needed && records[i].purged_len > 0 &&
                   rewritten < KEEP_REWRITE_BYTES && deletes++ < KEEP_DELETES_MAX) {
            const meshsync_bytes purged = {kept->purged.data + records[i].purged_at,
                                           records[i].purged_len};
            rewritten += purged.len;
            status = msy_request_add(request, &drop);
            status = status == MESHSYNC_OK ? keep_put(kept, purged, request) : status;
        }
    }
    return status;
}

meshsync_status msy_keep_lineage(meshsync_space *space, uint64_t from, struct msy_request *request,
                                 meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_kept kept;
    struct msy_buf array;
    struct msy_buf gap;
    meshsync_status status = msy_node_begin_long_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_kept_init(&kept, &space->node->alloc);
    msy_buf_init(&array, &space->node->alloc, MESHSYNC_VALUE_BYTES_MAX);
    gap = array;
    kept.use = MSY_KEPT_COMPACT;
    const uint32_t number = msy_space_in(txn, space->number);
    status = msy_kept_load(&kept, txn, number);
    if (status == MESHSYNC_OK &&
        kept.records.len / sizeof(struct msy_kept_record) > MSY_KEPT_SPARE_MAX) {
        msy_buf_reset(&kept.records);
        msy_buf_reset(&kept.spans);
        msy_buf_reset(&kept.purged);
        kept.has_commits = true;
        kept.device = space->node->id;
        status = msy_kept_load(&kept, txn, number);
    }
    status = status == MESHSYNC_OK ? keep_plan(&kept, from, &array) : status;
    status = status == MESHSYNC_OK && kept.has_commits ? msy_kept_trim(&kept, &gap) : status;
    msy_node_end_read(txn);
    /* The deletes come first, because the new gap record may equal the old one. */
    status = status == MESHSYNC_OK ? keep_delete(&kept, request) : status;
    status = status == MESHSYNC_OK ? keep_put(&kept, msy_buf_bytes(&array), request) : status;
    status = status == MESHSYNC_OK ? keep_put(&kept, msy_buf_bytes(&gap), request) : status;
    msy_buf_fini(&gap);
    msy_buf_fini(&array);
    msy_kept_fini(&kept);
    return status;
}
