/* SPDX-License-Identifier: Apache-2.0 */
/* What 'status', 'peers' and 'content info' report about files. Each function adds members to a
 * JSON object with --json, and otherwise prints text. It returns false if out of memory. */
#ifndef MESHNODE_FILES_SUMMARY_H
#define MESHNODE_FILES_SUMMARY_H

#include <jansson.h>

#include "cli.h"

bool summary_of_contents(struct cli_context *ctx, const meshsync_content_status *status,
                         json_t *object);
/* Reports a space's contents and folders, if it has any. */
bool summary_of_space(struct cli_context *ctx, meshsync_space *space, json_t *object);
/* Reports what a peer lacks in each space that has contents. */
bool summary_of_peer(struct cli_context *ctx, const meshsync_peer_info *info, json_t *object);

#endif
