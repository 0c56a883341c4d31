/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the search for the versions that Git pins. The input has the outputs of Git's commands in
 * turn, each up to a form feed. Whatever they are, the search finds only well-formed ids. */
#include <stdlib.h>
#include <string.h>

#include "node/git_run.h"
#include "workcopy/git_pins.h"
#include "workcopy/report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct msy_cursor outputs;

static meshsync_status answer(struct msy_buf *out)
{
    const size_t left = msy_cursor_left(&outputs);
    const uint8_t *end = left > 0 ? memchr(outputs.at, '\f', left) : NULL;
    const size_t len = end != NULL ? (size_t)(end - outputs.at) : left;
    msy_buf_reset(out);
    const bool fits = msy_buf_append(out, outputs.at, len) == MESHSYNC_OK &&
                      msy_buf_append_u8(out, 0) == MESHSYNC_OK;
    out->len -= fits;
    if (left > 0) {
        (void)msy_cursor_take(&outputs, len + (end != NULL));
    }
    return fits ? MESHSYNC_OK : MESHSYNC_E_LIMIT;
}

/* NOLINTBEGIN: the linker prescribes these names. */
__typeof__(msy_git_run) __wrap_msy_git_run;
__typeof__(msy_git_ask) __wrap_msy_git_ask;

meshsync_status __wrap_msy_git_run(const struct msy_git_command *command, struct msy_buf *out,
                                   meshsync_error *error)
{
    (void)command;
    (void)error;
    return answer(out);
}

meshsync_status __wrap_msy_git_ask(const char *directory, const char *const *args,
                                   struct msy_buf *out, meshsync_error *error)
{
    (void)directory;
    (void)args;
    (void)error;
    return answer(out);
}
/* NOLINTEND */

static void check_id(void *user, meshsync_bytes id)
{
    const size_t skip = strlen(MSY_WC_ID_PREFIX);
    char text[MSY_WC_ID_BYTES] = "";
    (void)user;
    if (id.len <= skip || id.len >= sizeof text) {
        abort();
    }
    memcpy(text, id.data, id.len);
    if (strncmp(text, MSY_WC_ID_PREFIX, skip) != 0 ||
        strspn(text + skip, "0123456789abcdef") != id.len - skip) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct msy_wc_call call;
    struct msy_alloc alloc;
    meshsync_error error = {0};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_cursor_init(&outputs, msy_bytes(data, size));
    memset(&call, 0, sizeof call);
    call.alloc = &alloc;
    call.error = &error;
    call.shown = "d";
    call.assertions = msy_assert_failures();
    call.report = msy_wc_report_new();
    memcpy(call.place.parent, "/nonexistent", sizeof "/nonexistent");
    memcpy(call.place.pin_name, "fuzzed.mesh", sizeof "fuzzed.mesh");
    if (call.report != NULL) {
        (void)msy_wc_git_each_pinned(&call, check_id, NULL);
    }
    meshsync_workcopy_report_free(call.report);
    return 0;
}
