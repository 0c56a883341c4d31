/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes a connector's record, which any member can write. It counts for one writer at most. */
#include "connect/record_store.h"
#include "fuzz/kit.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    meshsync_event event = {.value = {.bytes = {data, size}, .type = MESHSYNC_VALUE_JSON}};
    const uint64_t serial = record_event_serial(&event);
    event.device[0] = 1;
    kit_must(serial <= UINT64_C(1) << 53 && (serial == 0 || record_event_serial(&event) == 0));
    return 0;
}
