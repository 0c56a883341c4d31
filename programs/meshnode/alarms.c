/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the alarms that occur during a command and prints them as warnings. */
#include "alarms.h"

int alarms_begin(struct cli_context *ctx, meshsync_queue **queue)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_queue_open(ctx->node, NULL, NULL, queue, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int alarms_end(struct cli_context *ctx, meshsync_queue *queue, int code)
{
    meshsync_event event = {.size = sizeof event};
    while (code == CLI_EXIT_DONE && queue != NULL &&
           meshsync_queue_next(queue, 0, &event, NULL) == MESHSYNC_OK) {
        if (event.type == MESHSYNC_EVENT_ALARM) {
            cli_warn(ctx, "alarm: %.*s", (int)event.value.bytes.len,
                     (const char *)event.value.bytes.data);
        }
    }
    meshsync_queue_close(queue);
    return code;
}
