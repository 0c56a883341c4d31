/* SPDX-License-Identifier: Apache-2.0 */
/* Computes the digests of collections and spaces. Declared in state/state.h. */
#include "state/state.h"

#include "leaf/digest_sums.h"
#include "log/log.h"
#include "secure/crypto.h"
#include "state/collection_list.h"

static meshsync_status digest_row(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                  uint64_t *entries, uint8_t digest[32])
{
    struct msy_lthash sum;
    const meshsync_bytes sums = {sum.sums, sizeof sum.sums};
    meshsync_status status = msy_sums_read(txn, space, collection, entries, &sum);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    msy_hash(digest, 32, &sums, 1);
    return MESHSYNC_OK;
}

meshsync_status msy_collection_digest(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, uint64_t *entries, uint8_t digest[32])
{
    return digest_row(txn, space, collection, entries, digest);
}

meshsync_status msy_collection_describe(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_schema *schema,
                                        meshsync_collection_info *info)
{
    memset(info, 0, sizeof *info);
    info->type = schema->type;
    info->view = schema->view;
    info->merge_version = schema->merge_version;
    info->priority = (uint64_t)schema->priority;
    info->clash = msy_schema_clash(schema);
    info->fields = schema->fields_count;
    memcpy(info->name, schema->name, sizeof info->name);
    memcpy(info->merge_name, schema->merge_name, sizeof info->merge_name);
    info->definitions = schema->records;
    const meshsync_status status = msy_schema_drops(txn, space, schema, &info->drops);
    return status == MESHSYNC_OK
               ? msy_collection_digest(txn, space, schema->collection, &info->entries, info->digest)
               : status;
}

/* Hashes the version vector: tips in ascending order of actor, with their seq and hash. */
static meshsync_status digest_clock(struct msy_store_txn *txn, uint32_t space, uint8_t out[32])
{
    struct msy_alloc alloc;
    struct msy_vector vector;
    uint8_t running[32] = {0};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_vector_init(&vector, &alloc);
    meshsync_status status = msy_history_vector(txn, space, &vector);
    for (uint32_t i = 0; i < vector.count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &vector.tips[i];
        uint8_t seq[8];
        msy_put_be64(seq, tip->seq);
        const meshsync_bytes parts[] = {msy_key_name("clock"), msy_bytes(running, sizeof running),
                                        msy_bytes(tip->actor.id, sizeof tip->actor.id),
                                        msy_bytes(seq, sizeof seq),
                                        msy_bytes(tip->hash, sizeof tip->hash)};
        uint8_t next[32];
        msy_hash(next, sizeof next, parts, 5);
        memcpy(running, next, sizeof running);
    }
    memcpy(out, running, 32);
    msy_vector_fini(&vector);
    return status;
}

void msy_digest_add(uint8_t running[32], meshsync_bytes name, const uint8_t digest[32])
{
    uint8_t next[32];
    const uint8_t name_len = (uint8_t)name.len;
    const meshsync_bytes parts[] = {msy_key_name("collection"), msy_bytes(running, 32),
                                    msy_bytes(&name_len, 1), name, msy_bytes(digest, 32)};
    msy_hash(next, sizeof next, parts, 5);
    memcpy(running, next, sizeof next);
}

meshsync_status msy_collections_digest(struct msy_store_txn *txn, uint32_t space,
                                       uint8_t running[32], uint64_t *entries)
{
    struct msy_alloc alloc;
    struct msy_collection_list list = {.alloc = &alloc, .txn = txn, .space = space};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    meshsync_status status = msy_collection_list_finish(&list);
    for (uint32_t i = 0; i < list.count && status == MESHSYNC_OK; i++) {
        uint8_t digest[32];
        uint64_t dots = 0;
        status = digest_row(txn, space, list.items[i].number, &dots, digest);
        if (status == MESHSYNC_OK && dots > 0) {
            msy_digest_add(running, list.items[i].name, digest);
            *entries += dots;
        }
    }
    msy_collection_list_fini(&list);
    return status;
}

meshsync_status msy_space_digest(struct msy_store_txn *txn, uint32_t space, meshsync_digest *digest)
{
    uint8_t key[5];
    meshsync_bytes value;
    digest->changes = 0;
    digest->entries = 0;
    meshsync_status status = digest_clock(txn, space, digest->clock);
    memcpy(digest->digest, digest->clock, sizeof digest->digest);
    if (status == MESHSYNC_OK) {
        status = msy_collections_digest(txn, space, digest->digest, &digest->entries);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_get(txn, MSY_TABLE_SPACES,
                               msy_key_space(key, space, MSY_SPACE_ROW_CHANGES), &value);
        if (status == MESHSYNC_OK && value.len == 8) {
            digest->changes = msy_get_be64(value.data);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
