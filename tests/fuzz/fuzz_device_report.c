/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the value and the path of a device's report. An accepted text fits its buffer as a C
 * string, and an erasure matches only the topic that names its key. */
#include <meshsync/fleet.h>

#include "fuzz/kit.h"
#include "node/report_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const meshsync_bytes input = {data, size};
    meshsync_bytes text;
    if (msy_report_record_text(input, &text)) {
        kit_must(text.data > data && text.data + text.len <= data + size);
        kit_must(text.len < MESHSYNC_REPORT_BYTES_MAX &&
                 strnlen((const char *)text.data, text.len) == text.len);
    }
    if (size <= MESHSYNC_PATH_BYTES_MAX &&
        msy_report_record_is_about(input, msy_key_name("c"), msy_bytes("k\0\1", 3))) {
        kit_must(size > MESHSYNC_NODE_ID_BYTES && memcmp(data + size - 5, "c/k\0\1", 5) == 0);
    }
    return 0;
}
