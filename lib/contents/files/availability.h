/* SPDX-License-Identifier: Apache-2.0 */
/* Tells operations on values whether the bytes behind their references exist. These functions
 * implement the hooks of node/files_hooks.h. Call them without the turn. */
#ifndef MSY_FILES_AVAILABILITY_H
#define MSY_FILES_AVAILABILITY_H

#include "files/api_call.h"

bool msy_availability_lacks(meshsync_space *space, meshsync_bytes payload);
meshsync_status msy_availability_check_put(meshsync_space *space, const meshsync_value *value,
                                           meshsync_error *error);
meshsync_status msy_availability_check_tag(meshsync_space *space, const char *tag,
                                           uint64_t *missing, meshsync_error *error);
/* Runs the hook `verify` of files/pack_hooks.h, if the space has a storage. */
meshsync_status msy_availability_verify_storage(struct msy_content_call *call, const char *tag,
                                                meshsync_content_report *report);

#endif
