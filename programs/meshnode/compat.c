/* SPDX-License-Identifier: Apache-2.0 */
/* Combines the compatibility settings of a command and of the node that runs it. */
#include "compat.h"

#include <stdlib.h>

int compat_read_variable(struct cli_context *ctx)
{
    const char *text = getenv("MESHSYNC_COMPAT");
    int32_t compat = MESHSYNC_COMPAT_NONE;
    meshsync_error error;
    if (meshsync_compat_get(NULL, &compat, &error) != MESHSYNC_OK) {
        return cli_usage(ctx, "%s", error.message);
    }
    ctx->compat.given = text != NULL && text[0] != '\0';
    ctx->compat.is_0_3 = compat == MESHSYNC_COMPAT_0_3;
    return CLI_EXIT_DONE;
}

bool compat_node_is_0_3(const meshsync_node *node)
{
    int32_t compat = MESHSYNC_COMPAT_NONE;
    return meshsync_compat_get(node, &compat, NULL) == MESHSYNC_OK && compat == MESHSYNC_COMPAT_0_3;
}

bool compat_is_0_3(const struct cli_context *ctx)
{
    return ctx->compat.given ? ctx->compat.is_0_3 : compat_node_is_0_3(ctx->node);
}
