/* SPDX-License-Identifier: Apache-2.0 */
/* The names and the format of packs and indexes (docs/internals/packs.md). The catalog is that of
 * the cold tier. Any thread may call these functions. */
#ifndef MSY_STORAGE_PACK_FORMAT_H
#define MSY_STORAGE_PACK_FORMAT_H

#include "cold/object.h"
#include "patch/patch.h"
#include "storage/storage.h"

#define MSY_PACK_PACKS "packs/"
#define MSY_PACK_INDEXES "index/"
#define MSY_PACK_MARKERS "retired/"

enum {
    MSY_PACK_BYTES = 16 << 20,      /* A pack ends with the chunk that reaches this size. */
    MSY_PACK_BLOCK_BYTES = 4 << 10, /* Small, so that reading one small file wastes little. */
    MSY_PACK_ID_BYTES = MSY_STORAGE_KEY_ID_BYTES + 16, /* The key's id, and random bytes. */
    MSY_PACK_NAME_BYTES = sizeof MSY_PACK_MARKERS + (size_t)2 * MSY_PACK_ID_BYTES
};

void msy_pack_name(const char *prefix, const uint8_t *id, char name[MSY_PACK_NAME_BYTES]);
/* Returns false for a name that msy_pack_name() does not make. */
bool msy_pack_parse_name(const char *prefix, const char *name, uint8_t id[MSY_PACK_ID_BYTES]);

/* ---- Encryption ---- */

/* A pack or an index. */
struct msy_pack_object {
    const meshsync_cold_tier *backend;
    char name[MSY_PACK_NAME_BYTES];
    uint8_t key[MSY_AEAD_KEY_BYTES];
    uint64_t bytes; /* Of the plaintext. */
};
/* Returns 0 if no object has this size. */
uint32_t msy_pack_plain_bytes(uint64_t stored_bytes);
/* Encrypts `plain` in place, and uploads it. */
meshsync_status msy_pack_put(const struct msy_pack_object *object, struct msy_buf *plain,
                             meshsync_error *error);
/* Replaces what `plain` holds with a range of the plaintext, in one request. Returns
 * E_STORE_CORRUPT unless the bytes are authentic. */
meshsync_status msy_pack_get(const struct msy_pack_object *object, struct msy_cstore_range range,
                             struct msy_buf *plain, meshsync_error *error);

/* ---- Catalogs and indexes ---- */

/* What an index says about a pack. */
struct msy_pack_record {
    uint8_t id[MSY_PACK_ID_BYTES];
    uint32_t bytes, data_bytes;
    meshsync_bytes catalog; /* It may lack the list nodes. */
};
meshsync_status msy_pack_record_add(struct msy_buf *index, const struct msy_pack_record *record);
/* Returns E_END after the last record, and E_STORE_CORRUPT for a malformed one. */
meshsync_status msy_pack_record_next(struct msy_cursor *index, struct msy_pack_record *record);
meshsync_status msy_pack_catalog_finish(struct msy_buf *catalog, uint64_t created_ms,
                                        uint64_t erasures);
/* Before that, pads a pack to a length of which only the leading bits are not zero (Padme). */
meshsync_status msy_pack_catalog_pad(struct msy_buf *catalog, uint64_t data_bytes);
/* Like msy_cold_catalog_decode_linked(), and validates the links. */
meshsync_status msy_pack_catalog_decode(meshsync_bytes bytes, uint64_t data_bytes,
                                        struct msy_buf *entries,
                                        struct msy_cstore_catalog *catalog);

/* A smaller content is never the target or the base of a link. */
enum { MSY_PACK_LINKED_BYTES_MIN = 1 << 20 };
static inline bool msy_pack_may_link(uint64_t bytes)
{
    return bytes >= MSY_PACK_LINKED_BYTES_MIN && bytes <= MSY_PATCH_TARGET_BYTES_MAX;
}
/* Says that a patch yields `target`. */
struct msy_pack_link {
    struct msy_content_root target;
    struct msy_content_root base;    /* Zeroed for a whole copy. */
    struct msy_content_root carrier; /* A content: the patch, and then the target's list nodes. */
    uint64_t patch_bytes;
    uint8_t step; /* The number of versions since the last whole copy. */
};
meshsync_status msy_pack_link_add(struct msy_buf *catalog, const struct msy_pack_link *link);
/* Returns false unless the entry is a valid link. */
bool msy_pack_link_decode(const struct msy_cstore_entry *entry, struct msy_pack_link *link);

/* A cursor over the list nodes of one catalog entry. It must not move. */
struct msy_pack_tree {
    struct msy_tree_cursor cursor;
    meshsync_bytes nodes;
};
void msy_pack_tree_init(struct msy_pack_tree *tree, struct msy_alloc *alloc,
                        const struct msy_cstore_entry *entry);
/* True if a chunk has the hash of the longest chunk of zeros. */
bool msy_pack_is_zeros(const struct msy_content_root *chunk);
/* Makes an extent the whole chunks at the start of its range, and replaces `nodes` with their list
 * nodes. It ends once both reach `bytes`, and where a run of zeros starts or ends. */
meshsync_status msy_pack_extent_cut(struct msy_tree_cursor *tree, uint64_t bytes,
                                    struct msy_cstore_extent *extent, struct msy_buf *nodes);
/* Narrows an entry to the chunks that overlap a part of its range. */
meshsync_status msy_pack_entry_narrow(struct msy_alloc *alloc, struct msy_cstore_entry *entry,
                                      struct msy_cstore_range range);
/* Checks the chunks of entries against their roots. `data` starts at the pack's offset `first`.
 * Skips links. Returns E_STORE_CORRUPT for a mismatch. */
meshsync_status msy_pack_verify(struct msy_alloc *alloc, const struct msy_cstore_entry *entries,
                                size_t count, meshsync_bytes data, uint64_t first);

#endif
