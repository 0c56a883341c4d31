/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the node's owner whether the worker has patched the committed files. */
#include "files/patch_wait.h"

#include "files/api_call.h"
#include "files/requests.h"
#include "patch/patch.h"

bool msy_files_are_patched(meshsync_space *space)
{
    static const struct msy_files_request request = {
        .op = MSY_FILES_SECURE, .number = 1, .wait_ms = MSY_FILES_SLICE_MS};
    struct msy_files_state state = {.is_done = false};
    struct msy_content_call call;
    if (!msy_patch_is_enabled()) {
        return true;
    }
    meshsync_status status = msy_content_call_begin(&call, space, NULL, 0);
    status = status == MESHSYNC_OK
                 ? msy_requests_call(call.space, &request, &state, sizeof state, NULL)
                 : status;
    return msy_content_call_end(&call, status, "patching", NULL) != MESHSYNC_OK || state.is_done;
}
