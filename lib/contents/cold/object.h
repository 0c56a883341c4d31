/* SPDX-License-Identifier: Apache-2.0 */
/* The names and the format of objects. The plaintext is data, a catalog and the catalog's length.
 * It is encrypted in blocks, so that any range can be read and authenticated. */
#ifndef MSY_COLD_OBJECT_H
#define MSY_COLD_OBJECT_H

#include "content_store/cold_index.h"
#include "secure/aead.h"

enum {
    MSY_COLD_BLOCK_BYTES = 64 << 10,
    MSY_COLD_STORED_BLOCK_BYTES = MSY_COLD_BLOCK_BYTES + MSY_AEAD_EXTRA_BYTES,
    MSY_COLD_TRAILER_BYTES = 4,
    MSY_COLD_ENTRIES_MAX = 4096, /* One operation of the index records them all. */
    MSY_COLD_ID_BYTES = 16,
    MSY_COLD_NAME_BYTES = 4 * MSY_COLD_ID_BYTES + 2
};

/* ---- Names ---- */

/* Gets the directory of a store's objects, with its slash. */
void msy_cold_directory(const uint8_t *name_key, char name[MSY_COLD_NAME_BYTES]);
void msy_cold_name(const uint8_t *name_key, uint64_t number, char name[MSY_COLD_NAME_BYTES]);
/* Returns 0 unless the holder of the key has made up the name. */
uint64_t msy_cold_number(const uint8_t *name_key, const char *name);
/* Gets the name of an object that holds a store's key. */
void msy_cold_key_name(const uint8_t id[MSY_COLD_ID_BYTES], char name[MSY_COLD_NAME_BYTES]);

/* ---- Blocks ---- */

/* Consecutive blocks of an object, laid out as they are stored. */
struct msy_cold_blocks {
    uint64_t number, bytes; /* The object and its stored size. */
    uint64_t first;         /* The first block in `data`. */
    uint8_t *data;
};
static inline uint64_t msy_cold_block_count(uint64_t stored_bytes)
{
    return (stored_bytes + MSY_COLD_STORED_BLOCK_BYTES - 1) / MSY_COLD_STORED_BLOCK_BYTES;
}
uint64_t msy_cold_stored_bytes(uint64_t plain_bytes);
/* Returns 0 if no object has this size. */
uint64_t msy_cold_plain_bytes(uint64_t stored_bytes);
/* Returns the place of the plaintext at `offset`, and lowers *len to the end of its block. */
uint8_t *msy_cold_blocks_at(const struct msy_cold_blocks *blocks, uint64_t offset, size_t *len);
void msy_cold_blocks_get(const struct msy_cold_blocks *blocks, uint64_t offset, uint8_t *out,
                         size_t len);
/* Writes zeros if `bytes` is NULL. */
void msy_cold_blocks_put(const struct msy_cold_blocks *blocks, uint64_t offset,
                         const uint8_t *bytes, size_t len);
/* Encrypts a whole object in place. */
void msy_cold_blocks_seal(const struct msy_cold_blocks *blocks, const uint8_t *key);
/* Decrypts one block in place, if it is authentic and within the first `len` bytes of the data. */
bool msy_cold_block_open(const struct msy_cold_blocks *blocks, const uint8_t *key, uint64_t block,
                         size_t len);

/* ---- Catalogs ---- */

/* The offset of an entry that has no data, and whose `nodes` describe a link instead. A catalog
 * with such an entry has format 2. */
#define MSY_COLD_LINK (MSY_CSTORE_HOLE - 1)

/* Appends the list nodes above the cursor's chunk that start at other offsets than `seen` has. */
meshsync_status msy_cold_nodes_add(struct msy_buf *nodes, const struct msy_tree_cursor *cursor,
                                   uint64_t seen[MSY_CONTENT_LEVELS_MAX]);
/* Appends an entry. Its offset only tells a hole or a link from data, which follows data. */
meshsync_status msy_cold_catalog_add(struct msy_buf *catalog, const struct msy_cstore_entry *entry);
/* Lengthens a catalog after its last entry, and gives it format 2. */
meshsync_status msy_cold_catalog_pad(struct msy_buf *catalog, size_t bytes);
meshsync_status msy_cold_catalog_finish(struct msy_buf *catalog, const meshsync_token *version);
/* Marks a decoded entry, and its bytes in the catalog, as void. */
void msy_cold_catalog_void(struct msy_buf *catalog, struct msy_cstore_entry *entries,
                           uint32_t index);
/* Decodes a catalog that follows `data_bytes` of data. `entries` gets an array that points into
 * `bytes`. Returns E_STORE_VERSION for a later format, and E_STORE_CORRUPT if it is malformed. */
meshsync_status msy_cold_catalog_decode(meshsync_bytes bytes, uint64_t data_bytes,
                                        struct msy_buf *entries,
                                        struct msy_cstore_catalog *catalog);
/* The same for a reader that understands links. */
meshsync_status msy_cold_catalog_decode_linked(meshsync_bytes bytes, uint64_t data_bytes,
                                               struct msy_buf *entries,
                                               struct msy_cstore_catalog *catalog);

#endif
