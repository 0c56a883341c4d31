/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes what a member parses after decryption: notes and join requests, and also its ledger
 * and its access index. */
#include <stdlib.h>

#include "access/permissions_index.h"
#include "courier/admission.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool good)
{
    if (!good) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct msy_change_header header;
    static struct msy_ledger ledger;
    struct msy_join_request request;
    struct msy_alloc alloc;
    struct msy_note note;
    struct msy_buf again;
    msy_alloc_init(&alloc, NULL, NULL, 0);
    msy_buf_init(&again, &alloc, UINT32_MAX);
    msy_note_init(&note, &alloc);
    msy_ledger_init(&ledger, &alloc);
    if (msy_note_read(msy_bytes(data, size), &note) == MESHSYNC_OK) {
        must(msy_note_write(&note, &again) == MESHSYNC_OK);
        must(again.len <= size && memcmp(again.data, data, again.len) == 0);
    }
    msy_buf_reset(&again);
    if (msy_ledger_read(msy_bytes(data, size), &ledger) == MESHSYNC_OK) {
        must(msy_ledger_write(&ledger, &again) == MESHSYNC_OK);
        must(msy_ledger_read(msy_buf_bytes(&again), &ledger) == MESHSYNC_OK);
    }
    if (size > 32 &&
        msy_join_request_parse(msy_bytes(data + 32, size - 32), data, &header, &request)) {
        must(request.proof != NULL && request.changes.data + request.changes.len == data + size);
    }
    struct msy_records records;
    msy_records_init(&records, &alloc);
    if (msy_records_decode(msy_bytes(data, size), &records) == MESHSYNC_OK) {
        msy_buf_reset(&again);
        must(msy_records_encode(&records, &again) == MESHSYNC_OK && again.len <= size);
    }
    msy_records_fini(&records);
    msy_ledger_fini(&ledger);
    msy_note_fini(&note);
    msy_buf_fini(&again);
    return 0;
}
