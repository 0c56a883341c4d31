/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the confirmations of a share. */
#include "sharer/answer.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/error.h"
#include "base/internal_collections.h"
#include "system/clock.h"

static void answer_note(struct msy_answer_writer *writer, const meshsync_event *event)
{
    char device[MSY_SOURCE_DEVICE_BYTES];
    size_t at = 0;
    meshsync_hex_format(event->device, MSY_SOURCE_DEVICE_BYTES / 2, device);
    while (at < writer->count && strcmp(writer->requests[at].device, device) != 0) {
        at++;
    }
    if (at < MSY_ANSWER_REQUESTS_MAX) {
        memcpy(writer->requests[at].device, device, sizeof device);
        writer->requests[at].hlc = event->hlc;
        writer->count += at == writer->count ? 1 : 0;
        writer->asked_ms = msy_clock_mono_ms();
        writer->is_due = true;
    }
}

void msy_answer_begin(struct msy_answer_writer *writer, meshsync_space *space)
{
    const meshsync_feed_options options = {.size = sizeof options, .from_now = 1, .control = 1};
    meshsync_event event = {.size = sizeof event};
    meshsync_status status = writer->feed != NULL
                                 ? MESHSYNC_OK
                                 : meshsync_feed_open(space, &options, &writer->feed, NULL);
    if (!writer->is_due && (msy_clock_mono_ms() - writer->asked_ms >= MSY_SOURCE_SILENCE_MS ||
                            writer->count == MSY_ANSWER_REQUESTS_MAX)) {
        writer->count = 0;
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_feed_next(writer->feed, 0, &event, NULL)) == MESHSYNC_OK) {
        if (event.type == MESHSYNC_EVENT_CONTROL && event.local == 0) {
            answer_note(writer, &event);
        }
    }
    if (status != MESHSYNC_E_TIMEOUT) {
        meshsync_feed_close(writer->feed);
        writer->feed = NULL;
    }
    writer->began_ms = msy_clock_unix_ms();
}

void msy_answer_write(struct msy_answer_writer *writer, meshsync_space *space, const char *problem,
                      bool fails)
{
    MSY_ASSERT((!fails || problem[0] != '\0') && strpbrk(problem, "\"\\") == NULL);
    char *text = writer->text;
    const size_t size = sizeof writer->text;
    if (!writer->is_due) {
        return;
    }
    size_t len =
        (size_t)snprintf(text, size, "{\"began_ms\":%" PRIu64 ",\"requests\":{", writer->began_ms);
    for (size_t i = 0; i < writer->count; i++) {
        len += (size_t)snprintf(text + len, size - len, "%s\"%s\":%" PRId64, i > 0 ? "," : "",
                                writer->requests[i].device, (int64_t)writer->requests[i].hlc);
    }
    (void)snprintf(text + len, size - len, "},\"problem\":\"%s\",\"fails\":%s}", problem,
                   fails ? "true" : "false");
    /* A clone without its confirmation asks again, so a full disk causes no endless scans. */
    const meshsync_value value = meshsync_value_string(text);
    (void)!meshsync_put(space, MSY_SHARE_MANIFEST, meshsync_bytes_of(MSY_SOURCE_CONFIRMATION_KEY),
                        &value, NULL, NULL);
    writer->is_due = false;
}
