/* SPDX-License-Identifier: Apache-2.0 */
/* A set of 64-bit hashes other than 0, which takes about 16 bytes per hash. */
#ifndef MESHNODE_IMPORT_EXPORT_HASH_SET_H
#define MESHNODE_IMPORT_EXPORT_HASH_SET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* All zeros is an empty set. */
struct hash_set {
    uint64_t *slots; /* The owner frees this. 0 marks an empty slot. */
    size_t count, cap;
};

bool hash_set_has(const struct hash_set *set, uint64_t hash);
/* Sets *before if the set already had the hash. Returns false if out of memory. */
bool hash_set_add(struct hash_set *set, uint64_t hash, bool *before);

#endif
