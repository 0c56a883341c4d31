/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever text a peer stores as JSON, it cannot add a line or a member to a sink's event. */
#include <stdlib.h>
#include <string.h>

#include "base/json_scan.h"
#include "connect/sink_value.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct json_buffer out = {.data = NULL};
    json_buffer_text(&out, "{");
    sink_add_value(&out, &(meshsync_value){.type = MESHSYNC_VALUE_JSON, .bytes = {data, size}});
    json_buffer_text(&out, "}");
    struct msy_json_scan scan = {.at = out.data, .end = out.data + out.len};
    struct msy_json_span name;
    struct msy_json_span value;
    bool good = !out.failed && strcspn(out.data, "\r\n") == out.len &&
                utf8_valid(out.data, out.len) && msy_json_member(&scan, &name, &value);
    good = good && (strcmp(value.at + value.len, ",\"type\":\"json\"}") == 0 ||
                    (!msy_json_member(&scan, &name, &value) && scan.at == out.data + out.len));
    if (!good) {
        abort();
    }
    free(out.data);
    return 0;
}
