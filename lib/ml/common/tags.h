/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups of tags and of rights, for branches and roll-outs. */
#ifndef MSY_ML_COMMON_TAGS_H
#define MSY_ML_COMMON_TAGS_H

#include "ml/common/common.h"

/* Gets a tag or an alias, or returns E_NOT_FOUND. The name must be valid. */
meshsync_status msy_ml_tag_find(meshsync_space *space, const char *name, meshsync_tag *tag,
                                meshsync_error *error);
/* Replaces an alias by the tag to which it leads. */
meshsync_status msy_ml_tag_follow(meshsync_space *space, meshsync_tag *tag, meshsync_error *error);
/* Gets the rights of a device, or of this device if `device` is NULL. */
meshsync_status msy_ml_rights(meshsync_space *space, const uint8_t *device, uint64_t *rights,
                              meshsync_error *error);
/* Describes the device that has or had `key`, under its current id. */
meshsync_status msy_ml_device(meshsync_space *space, const uint8_t *key, meshsync_access *now,
                              meshsync_error *error);

#endif
