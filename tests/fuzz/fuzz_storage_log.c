/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the names, notes, manifests, record and ledger of a storage. Whatever a reader accepts
 * must survive being written and read again. */
#include <string.h>

#include "access/storage_record.h"
#include "fuzz/kit.h"
#include "storage/formats.h"

static void fuzz_names(meshsync_bytes input)
{
    char text[MSY_TICKET_ADDRESS_BYTES_MAX] = "", again[MSY_LOG_NAME_BYTES];
    struct msy_log_name name;
    memcpy(text, input.data, input.len < sizeof text ? input.len : sizeof text - 1);
    if (msy_log_name_read(text, &name)) {
        msy_log_name_write(&name, again);
        kit_must(strcmp(text, again) == 0);
    }
    kit_must(!msy_storage_record_read(input, "", text) || strpbrk(text, "\n\033") == NULL);
}

static void fuzz_manifest(meshsync_bytes input, struct msy_buf *out)
{
    struct msy_key_manifest manifest;
    struct msy_cursor in;
    msy_cursor_init(&in, input);
    if (msy_key_manifest_read(&in, &manifest)) {
        const struct msy_sealed_header *header = msy_key_manifest_sealed(&manifest);
        kit_must(header == NULL || (const uint8_t *)(header + 1) < in.at);
        kit_must(msy_key_manifest_write(&manifest, out) == MESHSYNC_OK);
        kit_must(msy_bytes_equal(msy_buf_bytes(out),
                                 msy_bytes(input.data, input.len - msy_cursor_left(&in))));
    }
}

static void fuzz_note(meshsync_bytes input, struct msy_buf *out)
{
    struct msy_log_note note;
    msy_note_init(&note.changes, out->alloc);
    if (msy_log_note_read(input, &note) == MESHSYNC_OK) {
        const meshsync_bytes acks = note.acks;
        kit_must(msy_log_note_write(&note, out) == MESHSYNC_OK);
        kit_must(msy_log_note_read(msy_buf_bytes(out), &note) == MESHSYNC_OK);
        kit_must(msy_bytes_equal(acks, note.acks));
    }
    msy_note_fini(&note.changes);
}

static void fuzz_ledger(meshsync_bytes input, struct msy_buf *out)
{
    struct msy_storage_ledger ledger, again;
    msy_storage_ledger_init(&ledger, out->alloc);
    msy_storage_ledger_init(&again, out->alloc);
    if (msy_storage_ledger_read(input, &ledger) == MESHSYNC_OK) {
        for (struct msy_grant_cursor at = {0}; msy_grant_next(&ledger.grants, &at);) {
            kit_must(at.start < at.end && at.end <= ledger.grants.len);
        }
        kit_must(msy_storage_ledger_write(&ledger, out) == MESHSYNC_OK);
        kit_must(msy_storage_ledger_read(msy_buf_bytes(out), &again) == MESHSYNC_OK);
        kit_must(msy_bytes_equal(msy_buf_bytes(&ledger.grants), msy_buf_bytes(&again.grants)));
    }
    msy_storage_ledger_fini(&again);
    msy_storage_ledger_fini(&ledger);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    void (*const readers[])(meshsync_bytes, struct msy_buf *) = {fuzz_manifest, fuzz_note,
                                                                 fuzz_ledger};
    struct msy_alloc alloc;
    struct msy_buf out;
    if (size == 0) {
        return 0;
    }
    msy_alloc_init(&alloc, NULL, NULL, 0);
    fuzz_names(msy_bytes(data, size));
    for (size_t i = 0; i < sizeof readers / sizeof *readers; i++) {
        msy_buf_init(&out, &alloc, UINT32_MAX);
        readers[i](msy_bytes(data, size), &out);
        msy_buf_fini(&out);
    }
    return 0;
}
