/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the pin, the file of a project and the record of a working copy. Whatever is accepted must
 * survive a rewrite, and no message may carry a control character. */
#include <stdlib.h>

#include "workcopy/pin.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static meshsync_status parse(bool is_project, meshsync_bytes text, struct msy_wc_pin *pin,
                             meshsync_error *error)
{
    return is_project ? msy_wc_project_parse(text, pin, error)
                      : msy_wc_pin_parse(text, "d", pin, error);
}

static void check_pin(bool is_project, meshsync_bytes input, struct msy_buf *out)
{
    struct msy_wc_pin pin, again;
    meshsync_error error = {0};
    char shown[sizeof error.message];
    const meshsync_status status = parse(is_project, input, &pin, &error);
    msy_text_escape(error.message, shown, sizeof shown);
    if (status != error.status || strcmp(shown, error.message) != 0) {
        abort();
    }
    if (status == MESHSYNC_OK &&
        ((is_project ? msy_wc_project_format : msy_wc_pin_format)(&pin, out) != MESHSYNC_OK ||
         parse(is_project, msy_buf_bytes(out), &again, NULL) != MESHSYNC_OK ||
         memcmp(&pin.version, &again.version, sizeof pin.version) != 0 ||
         !MSY_WC_SAME_DATA(&pin, &again) ||
         (pin.collection[0] != '\0' && (is_project || !msy_wc_is_collection(pin.collection))) ||
         strcmp(pin.storage, again.storage) != 0 ||
         (pin.storage[0] != '/' && strchr(pin.storage, '?') != NULL) ||
         memcmp(pin.addresses, again.addresses, sizeof pin.addresses) != 0)) {
        abort();
    }
}

/* The input gets its checksum here, which the fuzzer would not find. */
static void check_record(meshsync_bytes input, struct msy_buf *out)
{
    static struct msy_wc_state state;
    const size_t len = input.len + 4;
    if (msy_buf_append(out, input.data, input.len) == MESHSYNC_OK &&
        msy_buf_append_be32(out, msy_crc32c(0, input.data, input.len)) == MESHSYNC_OK &&
        msy_wc_state_decode(msy_buf_bytes(out), &state) == MESHSYNC_OK &&
        (msy_wc_state_encode(&state, out) != MESHSYNC_OK || out->len != 2 * len ||
         memcmp(out->data, out->data + len, len) != 0)) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_buf out;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&out, &alloc, 1 << 20);
    check_pin(false, msy_bytes(data, size), &out);
    msy_buf_reset(&out);
    check_pin(true, msy_bytes(data, size), &out);
    msy_buf_reset(&out);
    check_record(msy_bytes(data, size), &out);
    msy_buf_fini(&out);
    return 0;
}
