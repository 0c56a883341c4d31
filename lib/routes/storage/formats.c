/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the names, notes and manifests of a storage, and a node's ledger. */
#include "storage/formats.h"

#include <stdio.h>

#include "secure/aead.h"

enum { FORMATS_VERSION = 1, FORMATS_PARTS_MAX = 1 << 17 /* A terabyte. */ };

void *msy_list_find(const struct msy_buf *list, size_t item_bytes, meshsync_bytes prefix)
{
    for (size_t at = 0; at < list->len; at += item_bytes) {
        if (memcmp(list->data + at, prefix.data, prefix.len) == 0) {
            return list->data + at;
        }
    }
    return NULL;
}

void msy_list_wipe(struct msy_buf *list)
{
    if (list->len > 0) {
        msy_wipe(list->data, list->len);
    }
    msy_buf_fini(list);
}

static void formats_put_list(struct msy_buf *out, meshsync_bytes list)
{
    (void)msy_buf_append_be32(out, (uint32_t)list.len);
    (void)msy_buf_append(out, list.data, list.len);
}

static bool formats_get_list(struct msy_cursor *in, size_t item_bytes, meshsync_bytes *list)
{
    uint32_t len = 0;
    return msy_cursor_be32(in, &len) && len % item_bytes == 0 && msy_cursor_bytes(in, len, list);
}

meshsync_status msy_key_manifest_write(const struct msy_key_manifest *manifest, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, manifest->signer, 32);
    formats_put_list(out, manifest->recipients);
    formats_put_list(out, manifest->key_ids);
    formats_put_list(out, manifest->note);
    return msy_buf_end(out, start);
}

bool msy_key_manifest_read(struct msy_cursor *in, struct msy_key_manifest *manifest)
{
    manifest->signer = msy_cursor_take(in, 32);
    return manifest->signer != NULL && formats_get_list(in, 32, &manifest->recipients) &&
           formats_get_list(in, 16, &manifest->key_ids) && formats_get_list(in, 1, &manifest->note);
}

const struct msy_sealed_header *msy_key_manifest_sealed(const struct msy_key_manifest *manifest)
{
    return manifest->note.len > sizeof(struct msy_sealed_header) + MSY_AEAD_EXTRA_BYTES &&
                   manifest->note.data[0] == MSY_SEALED_MARK
               ? (const void *)manifest->note.data
               : NULL;
}

bool msy_grant_next(const struct msy_buf *grants, struct msy_grant_cursor *at)
{
    struct msy_cursor in;
    if (at->end >= grants->len) {
        return false;
    }
    at->start = at->end;
    msy_cursor_init(&in, msy_bytes(grants->data + at->start, grants->len - at->start));
    at->known = (const void *)msy_cursor_take(&in, sizeof *at->known);
    const bool good = at->known != NULL && msy_key_manifest_read(&in, &at->manifest);
    at->end = grants->len - msy_cursor_left(&in);
    return good;
}

void msy_log_name_write(const struct msy_log_name *name, char text[MSY_LOG_NAME_BYTES])
{
    char id[2 * sizeof name->id + 1] = "";
    msy_hex_encode(id, name->id, sizeof name->id);
    (void)snprintf(text, MSY_LOG_NAME_BYTES, "log/%s%c%08x", id, name->is_head != 0 ? 'h' : 'p',
                   (unsigned)msy_get_be32(name->number));
}

bool msy_name_unhex(const char *text, uint8_t *out, size_t len)
{
    static const char digits[] = "0123456789abcdef";
    if (strspn(text, digits) != 2 * len) {
        return false;
    }
    for (size_t i = 0; i < len; i++) {
        out[i] = (uint8_t)((strchr(digits, text[2 * i]) - digits) * 16 +
                           (strchr(digits, text[2 * i + 1]) - digits));
    }
    return true;
}

bool msy_log_name_read(const char *text, struct msy_log_name *name)
{
    if (strncmp(text, "log/", 4) != 0 || !msy_name_unhex(text + 4, name->id, sizeof name->id)) {
        return false;
    }
    const char *kind = text + 4 + 2 * sizeof name->id;
    name->is_head = *kind == 'h';
    return (*kind == 'h' || *kind == 'p') &&
           msy_name_unhex(kind + 1, name->number, sizeof name->number) &&
           kind[1 + 2 * sizeof name->number] == '\0' &&
           msy_get_be32(name->number) <= FORMATS_PARTS_MAX;
}

meshsync_status msy_log_note_write(const struct msy_log_note *note, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, note->proof, MSY_NOTE_PROOF_BYTES);
    formats_put_list(out, note->acks);
    const meshsync_status status = msy_buf_end(out, start);
    return status == MESHSYNC_OK ? msy_note_write(&note->changes, out) : status;
}

meshsync_status msy_log_note_read(meshsync_bytes bytes, struct msy_log_note *note)
{
    struct msy_cursor in;
    msy_cursor_init(&in, bytes);
    note->proof = msy_cursor_take(&in, MSY_NOTE_PROOF_BYTES);
    return note->proof != NULL && formats_get_list(&in, sizeof(struct msy_erasure_ack), &note->acks)
               ? msy_note_read(msy_bytes(in.at, msy_cursor_left(&in)), &note->changes)
               : MESHSYNC_E_PROTOCOL;
}

#define FORMATS_LISTS(ledger)                                                                      \
    {                                                                                              \
        &(ledger)->keys, &(ledger)->grants, &(ledger)->envelopes, &(ledger)->acks,                 \
            &(ledger)->confirmed, &(ledger)->wanted                                                \
    }
static const size_t formats_item_bytes[] = {
    sizeof(struct msy_known_key),   1,  sizeof(struct msy_known_envelope),
    sizeof(struct msy_erasure_ack), 32, MSY_NOTE_TAG_BYTES};
enum { FORMATS_LISTS_COUNT = sizeof formats_item_bytes / sizeof *formats_item_bytes };
/* Far more than the few hundred envelopes and key objects between two compactions need. */
enum { FORMATS_LIST_BYTES_MAX = 8 << 20 };

void msy_storage_ledger_init(struct msy_storage_ledger *ledger, struct msy_alloc *alloc)
{
    struct msy_buf *const lists[] = FORMATS_LISTS(ledger);
    memset(ledger, 0, sizeof *ledger);
    msy_note_init(&ledger->held, alloc);
    for (size_t i = 0; i < FORMATS_LISTS_COUNT; i++) {
        msy_buf_init(lists[i], alloc, FORMATS_LIST_BYTES_MAX);
    }
    ledger->wanted.max = (size_t)MSY_NOTE_TAGS_MAX * MSY_NOTE_TAG_BYTES;
}

void msy_storage_ledger_fini(struct msy_storage_ledger *ledger)
{
    struct msy_buf *const lists[] = FORMATS_LISTS(ledger);
    msy_note_fini(&ledger->held);
    for (size_t i = 0; i < FORMATS_LISTS_COUNT; i++) {
        msy_list_wipe(lists[i]);
    }
}

meshsync_status msy_storage_ledger_write(const struct msy_storage_ledger *ledger,
                                         struct msy_buf *out)
{
    const struct msy_buf *const lists[] = FORMATS_LISTS(ledger);
    const struct msy_note held = {.seals = ledger->held.seals, .news = ledger->held.news};
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, FORMATS_VERSION);
    (void)msy_buf_append(out, &ledger->at, sizeof ledger->at);
    for (size_t i = 0; i < FORMATS_LISTS_COUNT; i++) {
        formats_put_list(out, msy_buf_bytes(lists[i]));
    }
    const meshsync_status status = msy_buf_end(out, start);
    return status == MESHSYNC_OK ? msy_note_write(&held, out) : status;
}

meshsync_status msy_storage_ledger_read(meshsync_bytes bytes, struct msy_storage_ledger *ledger)
{
    struct msy_buf *const lists[] = FORMATS_LISTS(ledger);
    struct msy_cursor in;
    uint8_t version = 0;
    msy_cursor_init(&in, bytes);
    meshsync_status status = msy_cursor_u8(&in, &version) && version == FORMATS_VERSION &&
                                     msy_cursor_copy(&in, &ledger->at, sizeof ledger->at)
                                 ? MESHSYNC_OK
                                 : MESHSYNC_E_PROTOCOL;
    for (size_t i = 0; i < FORMATS_LISTS_COUNT && status == MESHSYNC_OK; i++) {
        meshsync_bytes list;
        status = formats_get_list(&in, formats_item_bytes[i], &list)
                     ? msy_buf_append(lists[i], list.data, list.len)
                     : MESHSYNC_E_PROTOCOL;
    }
    return status == MESHSYNC_OK
               ? msy_note_read(msy_bytes(in.at, msy_cursor_left(&in)), &ledger->held)
               : status;
}
