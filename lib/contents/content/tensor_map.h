/* SPDX-License-Identifier: Apache-2.0 */
/* Locates the tensors of a safetensors file, and matches them with those of an earlier version. The
 * result only guides compression, so a wrong header costs bytes but never correctness. */
#ifndef MSY_CONTENT_TENSOR_MAP_H
#define MSY_CONTENT_TENSOR_MAP_H

#include "base/buf.h"

enum {
    MSY_TENSOR_PREFIX_BYTES = 9,
    MSY_TENSOR_HEADER_BYTES_MAX = 4 << 20 /* Enough for about 30,000 tensors. */
};

struct msy_tensor {
    uint64_t first, end; /* Offsets in the file. */
    uint64_t base_first; /* Offset of the same tensor in the base, or 0 if it has none. */
    uint64_t identity;   /* Hash of the name, dtype and shape. */
    uint8_t word_bytes;  /* 2, 4 or 8, or 0 for other types. */
};
struct msy_tensor_map {
    struct msy_buf tensors; /* struct msy_tensor, in file order. */
};

/* Given the first MSY_TENSOR_PREFIX_BYTES of a file, returns how many bytes from its start to pass
 * to msy_tensor_map_init(). Returns 0 if it is not a safetensors file. */
size_t msy_tensor_header_bytes(meshsync_bytes prefix, uint64_t file_bytes);
/* Parses an untrusted header. The map is empty if the header is malformed or memory runs out. */
void msy_tensor_map_init(struct msy_tensor_map *map, struct msy_alloc *alloc, meshsync_bytes header,
                         uint64_t file_bytes);
void msy_tensor_map_fini(struct msy_tensor_map *map);
/* Sets base_first of the tensors in `map`. This reorders `base`, which may then only be freed. */
void msy_tensor_map_match(struct msy_tensor_map *map, struct msy_tensor_map *base);
/* Returns the first tensor that ends after `offset`, or NULL. */
const struct msy_tensor *msy_tensor_map_find(const struct msy_tensor_map *map, uint64_t offset);

#endif
