/* SPDX-License-Identifier: Apache-2.0 */
/* Where the bytes of a content are: its plain file or pack entry, and its present ranges. These
 * functions run inside an operation, and the caller saves the record. */
#ifndef MSY_CONTENT_STORE_PLACEMENT_H
#define MSY_CONTENT_STORE_PLACEMENT_H

#include "content_store/record.h"
#include "content_store/region.h"

/* Each entry of a pack starts with its root and the root's CRC32C. */
enum { MSY_CS_ENTRY_HEAD_BYTES = MSY_CS_ROOT_BYTES + 4 };
/* The sizes of an entry's head and of a whole entry, which are larger if they are encrypted. */
size_t msy_cs_head_bytes(const struct msy_cstore *store);
uint64_t msy_cs_entry_bytes(const struct msy_cstore *store, uint64_t size);
/* Describes where `file` holds a content. This needs no operation. */
struct msy_cs_region msy_cs_region_of(const struct msy_cstore *store,
                                      const struct msy_cs_record *record,
                                      const struct msy_cs_file *file);

struct msy_cs_pack {
    uint64_t bytes, garbage_bytes;
};
bool msy_cs_pack_get(struct msy_cstore *store, uint64_t number, struct msy_cs_pack *pack);
void msy_cs_pack_put(struct msy_cstore *store, uint64_t number, const struct msy_cs_pack *pack);
/* Returns the size at which a pack is full. */
uint64_t msy_cs_pack_bytes(const struct msy_cstore *store);
/* Cuts off what a crash or a failed write left after the last entry of the current pack. */
void msy_cs_pack_truncate(struct msy_cstore *store);
/* Returns false if `head`, which is at `offset` of a pack, is not the start of an entry. */
bool msy_cs_entry_decode(const struct msy_cstore *store, uint64_t pack, uint64_t offset,
                         const uint8_t *head, struct msy_content_root *root);
/* Loads the first content of a file whose bytes start at or after `offset`. */
bool msy_cs_entry_find(struct msy_cstore *store, uint64_t file, uint64_t offset,
                       struct msy_cs_record *record);

/* Opens a content's file for writing, and first allocates one if needed. Always close `file`. */
bool msy_cs_open_for_writing(struct msy_cstore *store, struct msy_cs_record *record,
                             struct msy_cs_file *file);
/* The same for a content without a file, which gets an empty plain one whatever its size. */
bool msy_cs_open_plain(struct msy_cstore *store, struct msy_cs_record *record,
                       struct msy_cs_file *file);
void msy_cs_attach(struct msy_cstore *store, struct msy_cs_record *record, uint64_t file,
                   uint64_t offset);
/* Gives up the file or entry, but not the ranges. */
void msy_cs_detach(struct msy_cstore *store, struct msy_cs_record *record);
/* Likewise for the pieces. */
void msy_cs_drop_pieces(struct msy_cstore *store, struct msy_cs_record *record);
void msy_cs_drop_bytes(struct msy_cstore *store, struct msy_cs_record *record);
/* Marks all bytes of a patched content as absent. Reads reinstate those that its link yields. */
void msy_cs_forget_link_ranges(struct msy_cstore *store, struct msy_cs_record *record);
/* Stores a list node, unless the content has it. */
void msy_cs_put_list(struct msy_cstore *store, struct msy_cs_record *record,
                     const uint8_t hash[MSY_CONTENT_ID_BYTES], meshsync_bytes node);
meshsync_bytes msy_cs_list_key(const struct msy_cs_record *record,
                               const uint8_t hash[MSY_CONTENT_ID_BYTES], struct msy_cs_key *key);
void msy_cs_drop_lists(struct msy_cstore *store, struct msy_cs_record *record);

/* Gets the first stored range that ends after `offset`. */
bool msy_cs_range_find(struct msy_cstore *store, const struct msy_cs_record *record,
                       uint64_t offset, struct msy_cstore_range *range);
/* Marks a range as stored or absent, and returns how many bytes changed. */
uint64_t msy_cs_range_set(struct msy_cstore *store, struct msy_cs_record *record,
                          struct msy_cstore_range range, bool is_stored);

/* A remnant is in an absent range of the file, so it is encrypted and erased with the content. */
bool msy_cs_remnant_find(struct msy_cstore *store, const struct msy_cs_record *record,
                         struct msy_cstore_range *range);
/* Replaces the remnant's range. An empty one deletes it. */
void msy_cs_remnant_set(struct msy_cstore *store, struct msy_cs_record *record,
                        struct msy_cstore_range range);

#endif
