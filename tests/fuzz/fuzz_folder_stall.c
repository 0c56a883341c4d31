/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the record in which a peer reports a paused folder. Trailing bytes change nothing. */
#include <stdlib.h>

#include "folder/stall.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint64_t whole[2] = {0, 0}, part[2] = {0, 0};
    meshsync_bytes array = {data, size};
    if (!msy_control_array(msy_bytes(data, size), &array)) {
        array = msy_bytes(data, size);
    }
    const bool is_valid = msy_stall_decode(array, &whole[0], &whole[1]);
    if (msy_stall_decode(msy_bytes(array.data, array.len / 2), &part[0], &part[1]) &&
        (!is_valid || memcmp(whole, part, sizeof part) != 0)) {
        abort();
    }
    return 0;
}
