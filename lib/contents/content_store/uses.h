/* SPDX-License-Identifier: Apache-2.0 */
/* Relates the versions of a place. These functions run inside an operation. */
#ifndef MSY_CONTENT_STORE_USES_H
#define MSY_CONTENT_STORE_USES_H

#include "content_store/record.h"

enum { MSY_CS_RELATIVES_MAX = 8 };
/* Gets the newest other versions of a content's place, and those just before the content. */
size_t msy_cs_relatives(struct msy_cstore *store, const struct msy_content_root *root,
                        struct msy_content_root relatives[MSY_CS_RELATIVES_MAX]);
bool msy_cs_first_use(struct msy_cstore *store, const struct msy_content_root *root,
                      struct msy_cstore_use *use);
/* Gets the newest acceptable version that one of the content's places had before it. */
bool msy_cs_previous_version(struct msy_cstore *store, const struct msy_content_root *root,
                             bool (*accepts)(const struct msy_cs_record *record),
                             struct msy_content_root *previous);
/* True if the content is the last complete version of a place that has no live one. */
bool msy_cs_is_last_version(struct msy_cstore *store, const struct msy_content_root *root);

/* Like msy_cstore_use_add(), for a place that is within the limits. */
void msy_cs_use_note(struct msy_cstore *store, const struct msy_cstore_place *place,
                     const struct msy_content_root *root);

#endif
