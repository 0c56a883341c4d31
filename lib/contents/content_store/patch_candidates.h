/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of MSY_CS_UNPATCHED and MSY_CS_SIZES. These functions run inside an operation. */
#ifndef MSY_CONTENT_STORE_PATCH_CANDIDATES_H
#define MSY_CONTENT_STORE_PATCH_CANDIDATES_H

#include "content_store/record.h"

/* A content becomes a candidate whenever it enters a stage other than the first. A pinned one is
 * patched and needs a file. */
enum msy_cs_stage {
    MSY_CS_STAGE_NONE,
    MSY_CS_STAGE_LIVE,
    MSY_CS_STAGE_REPLACED,
    MSY_CS_STAGE_PINNED
};
enum msy_cs_stage msy_cs_stage_of(const struct msy_cs_fields *fields, uint64_t size);
/* There are four classes for each power of two, in ascending order. */
uint64_t msy_cs_size_class(uint64_t size);

/* For msy_cs_save(), before and after it writes the record. */
void msy_cs_propose_patch(struct msy_cstore *store, const struct msy_cs_record *record);
void msy_cs_sizes_follow(struct msy_cstore *store, const struct msy_cs_record *record,
                         const struct msy_cs_fields *was);

#endif
