/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the progress of a call, and applies its selection of files. */
#include "workcopy/call.h"

#include <poll.h>
#include <stdio.h>

#include "base/interrupt.h"
#include "folder/names.h"
#include "system/clock.h"

enum { CALL_PROGRESS_MS = 100, CALL_PATTERN_BYTES_MAX = 2048 };

/* A later attempt that ended before creating its version has overwritten `pushing`. */
bool msy_wc_has_unfinished_push(const struct msy_wc_call *call)
{
    const struct msy_wc_state *state = &call->record.state;
    return state->pushing.name[0] != '\0' && state->base.name[0] != '\0' &&
           (strcmp(state->pushing.name, state->base.name) == 0 ||
            strcmp(call->pin.version.name, state->base.name) != 0);
}

meshsync_status msy_wc_no_memory(struct msy_wc_call *call)
{
    return msy_fail(call->error, MESHSYNC_E_NO_MEMORY, "out of memory");
}

meshsync_status msy_wc_check_assertions(struct msy_wc_call *call)
{
    if (msy_assert_failures() == call->assertions) {
        return MESHSYNC_OK;
    }
    return msy_fail(call->error, MESHSYNC_E_INTERNAL,
                    "an internal check of meshsync has failed; report this bug, and repeat the "
                    "command");
}

void msy_wc_phase(struct msy_wc_call *call, meshsync_workcopy_phase phase)
{
    call->progress = (meshsync_workcopy_progress){
        .size = sizeof call->progress, .path = call->report->path, .phase = phase};
    call->progress_ms = 0;
}

meshsync_status msy_wc_tick(struct msy_wc_call *call)
{
    const uint64_t now_ms = msy_clock_coarse_ms();
    if (!call->is_cancelled && now_ms >= call->progress_ms) {
        call->progress_ms = now_ms + CALL_PROGRESS_MS;
        call->is_cancelled = msy_interrupt_poll(NULL) != MESHSYNC_OK ||
                             (call->options.progress != NULL &&
                              call->options.progress(call->options.user, &call->progress) != 0);
    }
    return call->is_cancelled
               ? msy_fail(call->error, MESHSYNC_E_CANCELLED, "cancelled; repeat it to continue")
               : MESHSYNC_OK;
}

meshsync_status msy_wc_pause(struct msy_wc_call *call, uint32_t wait_ms)
{
    (void)poll(NULL, 0, (int)wait_ms);
    return msy_wc_tick(call);
}

struct msy_deadline msy_wc_deadline(const struct msy_wc_call *call)
{
    return msy_deadline_of(msy_clock_mono_ms(), MESHSYNC_WHILE_MOVING + call->options.timeout_ms);
}

bool msy_wc_is_late(const struct msy_wc_call *call, struct msy_deadline *deadline)
{
    const uint64_t now_ms = msy_clock_mono_ms();
    uint64_t idle_ms = 0;
    if (now_ms >= deadline->at_ms &&
        meshsync_space_transfer_idle(call->space, 0, &idle_ms, NULL) == MESHSYNC_OK) {
        msy_deadline_renew(deadline, now_ms, idle_ms);
    }
    return now_ms >= deadline->at_ms;
}

int32_t msy_wc_forward_progress(void *user, const meshsync_content_progress *progress)
{
    struct msy_wc_call *call = user;
    call->progress.done_files = progress->done_count;
    call->progress.total_files = progress->total_count;
    call->progress.done_bytes = progress->done_bytes;
    call->progress.total_bytes = progress->total_bytes;
    return msy_wc_tick(call) != MESHSYNC_OK;
}

meshsync_status msy_wc_only_format(struct msy_wc_call *call, char only[MSY_WC_ONLY_BYTES_MAX])
{
    size_t len = 0;
    bool is_all = false;
    for (size_t i = 0; i < call->options.only_count; i++) {
        const char *pattern = call->options.only[i];
        const size_t added = strlen(pattern);
        if (added == 0 || added >= CALL_PATTERN_BYTES_MAX || strchr(pattern, '\n') != NULL ||
            len + added + 2 > MSY_WC_ONLY_BYTES_MAX) {
            return msy_fail(call->error, MESHSYNC_E_INVALID,
                            "a pattern of `only` is empty, is too long or has a line break");
        }
        len += (size_t)snprintf(only + len, added + 2, "%s\n", pattern);
        is_all = is_all || strcmp(pattern, "**") == 0;
    }
    only[is_all ? 0 : len] = '\0';
    return MESHSYNC_OK;
}

bool msy_wc_matches(const char *only, const char *path)
{
    char pattern[CALL_PATTERN_BYTES_MAX];
    for (const char *at = only; *at != '\0'; at += *at == '\n') {
        const size_t len = strcspn(at, "\n");
        (void)snprintf(pattern, sizeof pattern, "%.*s", (int)len, at);
        if (len > 0 && msy_file_path_is_selected(pattern, path)) {
            return true;
        }
        at += len;
    }
    return only[0] == '\0';
}

bool msy_wc_is_selected(const char *only, const char *path)
{
    return msy_wc_matches(only, path) || strcmp(path, MSY_FOLDER_IGNORE_FILE) == 0;
}
