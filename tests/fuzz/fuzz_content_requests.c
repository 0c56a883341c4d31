/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the requests for contents that a client sends to the owner. Each request is an operation
 * byte, followed by its arguments and its data, each after a length byte. The node is never
 * started, and requests for folders are left out, so no input names an address or a directory. */
#include "files/requests.h"
#include "fuzz/kit.h"
#include "fuzz/node_fixture.h"

enum { REQUESTS_MAX = 8, SPACE_INPUTS_MAX = 256 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static meshsync_space *handle;
    static uint32_t inputs;
    struct kit_input input = {data, size > 0 ? data + size : data};
    struct msy_buf reply;
    meshsync_error error;
    if (inputs++ % SPACE_INPUTS_MAX == 0) {
        kit_must(handle == NULL ||
                 meshsync_space_leave(handle, MESHSYNC_LEAVE_DISCARD, NULL) == MESHSYNC_OK);
        kit_must(meshsync_space_create(place_get()->node, "files", &handle, NULL) == MESHSYNC_OK);
    }
    meshsync_space *space = msy_handle_object(handle, MSY_HANDLE_SPACE);
    msy_buf_init(&reply, &space->node->alloc, MSY_SHARE_MESSAGE_BYTES_MAX);
    for (int i = 0; i < REQUESTS_MAX && input.at != input.end; i++) {
        struct msy_share_message message = {.code = MSY_SHARE_FILES, .a = kit_u8(&input)};
        message.text = kit_take(&input, kit_u8(&input));
        message.data = kit_take(&input, kit_u8(&input));
        kit_must(message.a == MSY_FILES_FOLDER ||
                 msy_requests_serve(space, &message, -1, &reply, &error) !=
                     MESHSYNC_E_STORE_CORRUPT);
    }
    msy_buf_fini(&reply);
    return 0;
}
