/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of extents and objects. These functions run inside an operation, and the caller saves
 * the record. */
#ifndef MSY_CONTENT_STORE_EXTENTS_H
#define MSY_CONTENT_STORE_EXTENTS_H

#include "content_store/cold_index.h"
#include "content_store/record.h"

bool msy_cs_object_get(struct msy_cstore *store, uint64_t number, struct msy_cstore_object *object);
/* Also lists the object for the next sweep if it has garbage or damage. */
void msy_cs_object_put(struct msy_cstore *store, uint64_t number,
                       const struct msy_cstore_object *object);
/* Returns what an extent adds to the garbage of its object once it is no longer needed. */
uint64_t msy_cs_extent_bytes(const struct msy_cstore_extent *extent);

/* Completes an extent of which the root, the end and the object are known. */
bool msy_cs_extent_get(struct msy_cstore *store, struct msy_cstore_extent *extent);
/* Gets a good extent that has the byte at `offset`. If there is none, extent->range.first is where
 * the next one starts, or the size of the content. */
bool msy_cs_extent_at(struct msy_cstore *store, const struct msy_content_root *root,
                      uint64_t offset, struct msy_cstore_extent *extent);
/* Gets any extent of a content, a good one if possible. */
bool msy_cs_extent_any(struct msy_cstore *store, const struct msy_content_root *root,
                       struct msy_cstore_extent *extent);
/* Like msy_cstore_extent_next(). */
bool msy_cs_extent_next(struct msy_cstore *store, struct msy_cstore_extent *extent);
/* Returns the offset before which good extents cover the content. */
uint64_t msy_cs_cold_prefix(struct msy_cstore *store, const struct msy_cs_record *record);

/* Writes a new extent, or a changed `is_bad`. The caller counts a new one in its object. */
void msy_cs_extent_put(struct msy_cstore *store, struct msy_cs_record *record,
                       const struct msy_cstore_extent *extent);
/* Turns an extent into garbage. It must be bad, or have a replacement. */
void msy_cs_extent_drop(struct msy_cstore *store, const struct msy_cstore_extent *extent);
void msy_cs_drop_extents(struct msy_cstore *store, struct msy_cs_record *record);

#endif
