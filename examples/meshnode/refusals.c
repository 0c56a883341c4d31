/* SPDX-License-Identifier: Apache-2.0 */
#include "refusals.h"

#include <stdio.h>

void warn_if_not_admitted(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    if (meshsync_space_refusal(space, &refusal, NULL) == MESHSYNC_OK &&
        refusal.reason != MESHSYNC_REFUSAL_NONE) {
        cli_warn(ctx, "%s", refusal.message);
    }
}

const char *explain_timeout(meshsync_space *space, const char *text,
                            char message[TIMEOUT_MESSAGE_BYTES])
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    const bool known = meshsync_space_refusal(space, &refusal, NULL) == MESHSYNC_OK &&
                       refusal.reason != MESHSYNC_REFUSAL_NONE;
    (void)snprintf(message, TIMEOUT_MESSAGE_BYTES, "%s%s%s", text, known ? "; " : "",
                   known ? refusal.message : "");
    return message;
}
