/* SPDX-License-Identifier: Apache-2.0 */
/* A region is the part of a file that holds one content, encrypted or not. Offsets count the bytes
 * of the content. These functions need no lock, and return 0 or an errno value. */
#ifndef MSY_CONTENT_STORE_REGION_H
#define MSY_CONTENT_STORE_REGION_H

#include <errno.h>

#include "content_store/disk.h"

/* A read has met bytes that fail authentication. Its buffer has random bytes in their place. */
#define MSY_CS_EFORGED EILSEQ
/* The size of a region whose end is not known yet. */
#define MSY_CS_UNBOUNDED (UINT64_C(1) << 62)

struct msy_cs_region {
    const struct msy_cs_file *file;
    uint64_t base, size; /* Where it starts in the file, and the size of the content. */
    const uint8_t *key;  /* NULL if the file is not encrypted. The rest is then unused. */
    struct msy_alloc *alloc;
    uint8_t id[16]; /* In a pack, the start of the content's id, since a place can be reused. */
    bool is_new;    /* No byte is written twice, which saves looking for earlier ones. */
};

/* Returns how many bytes of a file a content takes. */
uint64_t msy_cs_region_bytes(const uint8_t *key, uint64_t size);
/* The inverse. For any other number of bytes, returns an offset at or before that place. */
uint64_t msy_cs_region_size(const uint8_t *key, uint64_t bytes);
/* Returns ENODATA if the file is too short. Holes read as zeros. */
int msy_cs_region_read(const struct msy_cs_region *region, uint64_t offset, void *buffer,
                       size_t len);
/* Writing whole chunks leaves all other bytes of the file untouched, unless it corrects bytes that
 * were authentic but wrong. Other threads may thus read and write other chunks meanwhile. */
int msy_cs_region_write(const struct msy_cs_region *region, uint64_t offset, meshsync_bytes bytes);
int msy_cs_region_zero(const struct msy_cs_region *region, struct msy_cstore_range range);
/* For a region that is a whole file: returns an offset up to which all from `offset` is a hole. */
uint64_t msy_cs_region_hole_end(const struct msy_cs_region *region, uint64_t offset);

#endif
