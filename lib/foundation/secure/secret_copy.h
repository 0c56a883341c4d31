/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a node's secret out of the folder that it protects. */
#ifndef MSY_SECURE_SECRET_COPY_H
#define MSY_SECURE_SECRET_COPY_H

#include "base/buf.h"
#include "base/error.h"

/* Fails with E_SECRET if a file in `folder` holds the secret. The folder need not exist. */
meshsync_status msy_secret_check_absent(const char *folder, meshsync_bytes secret,
                                        meshsync_error *error);

#endif
