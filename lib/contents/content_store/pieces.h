/* SPDX-License-Identifier: Apache-2.0 */
/* A *split* content is a list of pieces, which it shares with similar versions. Pieces are counted
 * references to places in part files, and never move (docs/internals/content-store.md). */
#ifndef MSY_CONTENT_STORE_PIECES_H
#define MSY_CONTENT_STORE_PIECES_H

#include "content_store/index.h"
#include "content_store/region.h"

enum {
    MSY_CS_SEGMENT_PIECES = 126, /* Fills two pages, and covers about 8 MiB. */
    MSY_CS_PIECE_BYTES = MSY_CONTENT_ID_BYTES + 24
};

struct msy_cs_piece {
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    uint64_t file; /* 0 for zeros. */
    uint32_t offset, length;
    uint64_t repeats;
};
/* Lists consecutive pieces of a content. It is stored as it is: in a row, and for rebuilding the
 * index at the start of the part file that holds its new pieces. Numbers are big-endian. */
struct msy_cs_segment {
    uint8_t crc[4];
    uint8_t root[MSY_CS_ROOT_BYTES];
    uint8_t file[8], first[8];
    uint8_t tail[MSY_CONTENT_ID_BYTES]; /* The hash of the last chunk, */
    uint8_t tail_count;                 /* if this many of the last pieces form it. */
    uint8_t count;
    uint8_t pieces[MSY_CS_SEGMENT_PIECES][MSY_CS_PIECE_BYTES];
};
/* Stored as varints. */
struct msy_cs_split {
    uint64_t bytes;   /* Covered by segments. */
    uint64_t is_firm; /* The content cannot be evicted. */
};

/* These need no lock. Those that return an int return 0 or an errno value. */
struct msy_cs_piece msy_cs_segment_piece(const struct msy_cs_segment *segment, size_t index);
void msy_cs_segment_append(struct msy_cs_segment *segment, const struct msy_cs_piece *piece);
uint64_t msy_cs_segment_end(const struct msy_cs_segment *segment);
uint32_t msy_cs_segment_crc(const struct msy_cs_segment *segment);
/* The place of the segment itself. */
struct msy_cs_piece msy_cs_segment_head(uint64_t file);
/* Returns the offset of the next piece in the file, which does not depend on encryption. */
uint32_t msy_cs_piece_end(const struct msy_cs_piece *piece);
int msy_cs_piece_read(const struct msy_cstore *store, const struct msy_cs_piece *piece,
                      uint64_t skip, void *buffer, size_t len);
/* Creates the file if needed. The caller marks it and the directory as dirty. */
int msy_cs_piece_write(const struct msy_cstore *store, const struct msy_cs_piece *piece,
                       const void *data);
/* Runs outside an operation. Returns ESTALE if the content is no longer split. */
int msy_cs_pieces_read(struct msy_cstore *store, const struct msy_content_root *root,
                       uint64_t offset, uint8_t *buffer, size_t len);

/* The rest runs inside an operation. */
meshsync_bytes msy_cs_key_rooted(struct msy_cs_key *key, enum msy_cs_table table,
                                 const struct msy_content_root *root);
struct msy_cs_split msy_cs_split_get(struct msy_cstore *store, const struct msy_content_root *root);
/* Gets the first segment that ends after `offset`, or NULL. */
const struct msy_cs_segment *
msy_cs_segment_at(struct msy_cstore *store, const struct msy_content_root *root, uint64_t offset);
/* Sets the place of the piece with piece->hash, if there is one. */
bool msy_cs_piece_find(struct msy_cstore *store, struct msy_cs_piece *piece);
bool msy_cs_piece_exists(struct msy_cstore *store, const struct msy_cs_piece *piece);
/* Indexes a segment, and references its pieces. */
void msy_cs_segment_add(struct msy_cstore *store, const struct msy_cs_segment *segment);
void msy_cs_pieces_set_firm(struct msy_cstore *store, const struct msy_content_root *root,
                            bool is_firm);
void msy_cs_pieces_release(struct msy_cstore *store, const struct msy_content_root *root);
/* Overwrites the damaged pieces of a range, which consists of repetitions of `chunks`. */
void msy_cs_pieces_repair(struct msy_cstore *store, const struct msy_content_root *root,
                          struct msy_cstore_range range, meshsync_bytes chunks);
/* Copies the piece of a row of MSY_CS_PIECES to the same place in another store. */
void msy_cs_piece_convert(const struct msy_cstore *from, struct msy_cstore *to, meshsync_bytes key);
/* Destroys the bytes of released pieces. The batch must just have been committed. */
void msy_cs_pieces_sweep(struct msy_cstore *store);

#endif
