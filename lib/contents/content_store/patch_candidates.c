/* SPDX-License-Identifier: Apache-2.0 */
/* Lists the contents that may become patches, and those that may be bases for other files. */
#include "content_store/patch_candidates.h"

#include "patch/patch.h"

enum {
    CANDIDATE_BYTES_MIN = 64 << 10
}; /* A smaller content saves little more than its rows cost. */

uint64_t msy_cs_size_class(uint64_t size)
{
    uint64_t shifts = 0;
    for (; size >= 8; size >>= 1) {
        shifts++;
    }
    return 4 * shifts + size;
}

static bool candidate_size_key(const struct msy_cs_fields *fields, uint64_t size,
                               struct msy_cs_key *key)
{
    msy_cs_key_numbered(key, MSY_CS_SIZES, msy_cs_size_class(size));
    msy_cs_key_add_number(key, ~fields->recency);
    return (fields->flags & MSY_CS_JUDGED) != 0 && size > MSY_CSTORE_PACKED_BYTES_MAX;
}

enum msy_cs_stage msy_cs_stage_of(const struct msy_cs_fields *fields, uint64_t size)
{
    const bool has_file = msy_cs_has_file(fields, size);
    if (fields->pins > 0) {
        return msy_cs_is_patched(fields) && fields->stored_bytes == size ? MSY_CS_STAGE_PINNED
                                                                         : MSY_CS_STAGE_NONE;
    }
    if (size < CANDIDATE_BYTES_MIN || size > MSY_PATCH_TARGET_BYTES_MAX || fields->uses == 0 ||
        msy_cs_is_passing(fields) ||
        (fields->flags & (MSY_CSTORE_KEEP | MSY_CSTORE_OUTBOUND | MSY_CS_COLD)) !=
            MSY_CSTORE_KEEP) {
        return MSY_CS_STAGE_NONE;
    }
    if (fields->live_uses > 0) {
        return has_file ? MSY_CS_STAGE_LIVE : MSY_CS_STAGE_NONE;
    }
    return has_file || msy_cs_is_old_file(fields) ? MSY_CS_STAGE_REPLACED : MSY_CS_STAGE_NONE;
}

void msy_cs_propose_patch(struct msy_cstore *store, const struct msy_cs_record *record)
{
    const enum msy_cs_stage stage = msy_cs_stage_of(&record->is, record->root.size);
    struct msy_cs_key key;
    if (stage != MSY_CS_STAGE_NONE && stage != msy_cs_stage_of(&record->was, record->root.size)) {
        msy_cs_key_numbered(&key, MSY_CS_UNPATCHED, record->is.recency);
        msy_cs_key_add_root(&key, &record->root);
        msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(NULL, 0));
    }
}

void msy_cs_sizes_follow(struct msy_cstore *store, const struct msy_cs_record *record,
                         const struct msy_cs_fields *was)
{
    const struct msy_cs_fields *is = &record->is;
    uint8_t root[MSY_CS_ROOT_BYTES];
    struct msy_cs_key key;
    if (is->recency == was->recency && ((is->flags ^ was->flags) & MSY_CS_JUDGED) == 0) {
        return;
    }
    if (candidate_size_key(was, record->root.size, &key)) {
        msy_cs_delete(store, msy_cs_bytes(&key));
    }
    if (candidate_size_key(is, record->root.size, &key)) {
        msy_cs_root_encode(&record->root, root);
        msy_cs_put(store, msy_cs_bytes(&key), msy_bytes(root, sizeof root));
    }
}
