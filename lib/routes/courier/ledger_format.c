/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the note of an envelope, and the stored form of a ledger. */
#include "courier/ledger.h"

enum { FORMAT_VERSION = 1, FORMAT_HASH_BYTES = 8 };
enum {
    FORMAT_SHARED = 1,
    FORMAT_TENTATIVE = 2,
    FORMAT_REQUESTS = 4,
    FORMAT_REFUSED = 8,
    /* Ledgers of release 0.5 may have 16 set, which no longer means anything. */
    FORMAT_OMITTED = 32
};

static void format_put_vector(const struct msy_vector *vector, struct msy_buf *out)
{
    (void)msy_buf_append_varint(out, vector->count);
    for (uint32_t i = 0; i < vector->count; i++) {
        const struct msy_tip *tip = &vector->tips[i];
        (void)msy_buf_append(out, tip->actor.id, sizeof tip->actor.id);
        (void)msy_buf_append_varint(out, tip->seq);
        (void)msy_buf_append(out, tip->hash, FORMAT_HASH_BYTES);
    }
}

static meshsync_status format_get_vector(struct msy_cursor *in, struct msy_vector *vector)
{
    uint64_t count = 0;
    meshsync_status status = msy_cursor_varint(in, &count) ? MESHSYNC_OK : MESHSYNC_E_PROTOCOL;
    msy_vector_reset(vector);
    for (uint64_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = {.seq = 0};
        const bool good = msy_cursor_copy(in, tip.actor.id, sizeof tip.actor.id) &&
                          msy_cursor_varint(in, &tip.seq) && tip.seq > 0 &&
                          msy_cursor_copy(in, tip.hash, FORMAT_HASH_BYTES) &&
                          (i == 0 || msy_actor_compare(&vector->tips[i - 1].actor, &tip.actor) < 0);
        status = good ? msy_vector_raise(vector, &tip) : MESHSYNC_E_PROTOCOL;
    }
    return status;
}

static void format_put_secret(const struct msy_blob_secret *secret, struct msy_buf *out)
{
    if (secret->since != 0) {
        (void)msy_buf_append_varint(out, secret->since);
        (void)msy_buf_append(out, secret->revoked, sizeof secret->revoked);
        (void)msy_buf_append(out, secret->key, sizeof secret->key);
    }
}

/* The secret is optional. If other fields follow, a zero stands for none. */
static meshsync_status format_get_secret(struct msy_cursor *in, struct msy_blob_secret *secret)
{
    memset(secret, 0, sizeof *secret);
    return msy_cursor_left(in) == 0 ||
                   (msy_cursor_varint(in, &secret->since) &&
                    (secret->since == 0 ||
                     (msy_cursor_copy(in, secret->revoked, sizeof secret->revoked) &&
                      msy_cursor_copy(in, secret->key, sizeof secret->key))))
               ? MESHSYNC_OK
               : MESHSYNC_E_PROTOCOL;
}

void msy_note_init(struct msy_note *note, struct msy_alloc *alloc)
{
    *note = (struct msy_note){.read = 0};
    msy_vector_init(&note->base, alloc);
    msy_vector_init(&note->news, alloc);
}

void msy_note_fini(struct msy_note *note)
{
    msy_wipe(&note->secret, sizeof note->secret);
    msy_vector_fini(&note->base);
    msy_vector_fini(&note->news);
}

meshsync_status msy_note_write(const struct msy_note *note, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, FORMAT_VERSION);
    (void)msy_buf_append_be64(out, note->mailbox);
    (void)msy_buf_append_be64(out, note->seals);
    (void)msy_buf_append_varint(out, note->read);
    (void)msy_buf_append_varint(out, note->erasures);
    (void)msy_buf_append_varint(out, note->tags.len / MSY_NOTE_TAG_BYTES);
    (void)msy_buf_append(out, note->tags.data, note->tags.len);
    format_put_vector(&note->base, out);
    format_put_vector(&note->news, out);
    (void)msy_buf_append(out, note->proof, note->proof != NULL ? MSY_NOTE_PROOF_BYTES : 0);
    format_put_secret(&note->secret, out);
    (void)msy_buf_append(out, note->decompressors.data, note->decompressors.len);
    return msy_buf_end(out, start);
}

meshsync_status msy_note_read(meshsync_bytes bytes, struct msy_note *note)
{
    struct msy_cursor in;
    uint8_t version = 0;
    uint64_t tags = 0;
    msy_cursor_init(&in, bytes);
    if (!msy_cursor_u8(&in, &version) || version != FORMAT_VERSION ||
        !msy_cursor_be64(&in, &note->mailbox) || !msy_cursor_be64(&in, &note->seals) ||
        !msy_cursor_varint(&in, &note->read) || !msy_cursor_varint(&in, &note->erasures) ||
        !msy_cursor_varint(&in, &tags) || tags > (uint64_t)2 * MSY_NOTE_TAGS_MAX ||
        !msy_cursor_bytes(&in, tags * MSY_NOTE_TAG_BYTES, &note->tags)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = format_get_vector(&in, &note->base);
    status = status == MESHSYNC_OK ? format_get_vector(&in, &note->news) : status;
    note->proof = note->base.count == 0 && msy_cursor_left(&in) >= MSY_NOTE_PROOF_BYTES
                      ? msy_cursor_take(&in, MSY_NOTE_PROOF_BYTES)
                      : NULL;
    status = status == MESHSYNC_OK ? format_get_secret(&in, &note->secret) : status;
    note->decompressors = msy_bytes(
        in.at, status == MESHSYNC_OK && note->secret.since != 0 ? msy_cursor_left(&in) : 0);
    return status;
}

uint64_t msy_note_requests(meshsync_bytes tags)
{
    uint64_t sum = 0;
    for (size_t at = 0; at < tags.len; at += MSY_NOTE_TAG_BYTES) {
        const uint8_t kind = tags.data[at + MSY_TAG_ID_BYTES];
        sum += kind < MSY_NOTE_FILE_REQUEST ? msy_get_be64(tags.data + at) + kind : 0;
    }
    return sum;
}

meshsync_status msy_ledger_write(const struct msy_ledger *ledger, struct msy_buf *out)
{
    uint64_t numbers[sizeof ledger->at / sizeof(uint64_t)];
    memcpy(numbers, &ledger->at, sizeof numbers);
    const meshsync_status status = msy_relay_place_write(&ledger->place, out);
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, FORMAT_VERSION);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        (void)msy_buf_append_varint(out, numbers[i]);
    }
    (void)msy_buf_append_varint(out, ledger->members_count);
    for (uint32_t i = 0; i < ledger->members_count; i++) {
        (void)msy_buf_append(out, ledger->members[i].device, sizeof ledger->members[i].device);
        (void)msy_buf_append_varint(out, ledger->members[i].next_read);
    }
    format_put_vector(&ledger->held, out);
    format_put_vector(&ledger->missing, out);
    (void)msy_buf_append_be64(out, ledger->root_seals);
    (void)msy_buf_append_u8(out, (ledger->secret_is_shared ? FORMAT_SHARED : 0) |
                                     (ledger->secret_is_tentative ? FORMAT_TENTATIVE : 0) |
                                     (ledger->omitted ? FORMAT_OMITTED : 0) |
                                     (ledger->refused ? FORMAT_REFUSED : 0) |
                                     (ledger->requests.waiting ? FORMAT_REQUESTS : 0));
    format_put_secret(&ledger->secret, out);
    /* Release 0.3 rejects a zero in place of the secret. */
    if (ledger->secret.since != 0 || ledger->earlier_count + ledger->predecessors_count > 0) {
        (void)msy_buf_append(out, "", ledger->secret.since == 0 ? 1 : 0);
        (void)msy_buf_append_u8(out, ledger->earlier_count);
        (void)msy_buf_append(out, ledger->earlier, ledger->earlier_count * sizeof *ledger->earlier);
        (void)msy_buf_append_u8(out, ledger->predecessors_count);
        (void)msy_buf_append(out, ledger->predecessors,
                             ledger->predecessors_count * sizeof *ledger->predecessors);
        for (uint32_t i = 0; i < ledger->members_count; i++) {
            (void)msy_buf_append_u8(out, ledger->members[i].decompresses ? 1 : 0);
        }
    }
    return status == MESHSYNC_OK ? msy_buf_end(out, start) : status;
}

/* Reads an optional list into an array of `bytes_max`. */
static bool format_get_list(struct msy_cursor *in, void *items, size_t item_bytes, size_t bytes_max,
                            uint8_t *count)
{
    uint8_t stated = 0;
    const bool good = msy_cursor_left(in) == 0 ||
                      (msy_cursor_u8(in, &stated) && stated * item_bytes <= bytes_max &&
                       msy_cursor_copy(in, items, stated * item_bytes));
    *count = good ? stated : 0;
    return good;
}

meshsync_status msy_ledger_read(meshsync_bytes bytes, struct msy_ledger *ledger)
{
    uint64_t numbers[sizeof ledger->at / sizeof(uint64_t)];
    struct msy_cursor in;
    uint64_t count = 0;
    uint8_t version = 0;
    msy_cursor_init(&in, bytes);
    bool good = msy_relay_place_read(&in, &ledger->place) && msy_cursor_u8(&in, &version) &&
                version == FORMAT_VERSION;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        good = msy_cursor_varint(&in, &numbers[i]) && good;
    }
    good = good && msy_cursor_varint(&in, &count) && count <= MSY_LEDGER_MEMBERS_MAX;
    for (uint64_t i = 0; i < count && good; i++) {
        struct msy_ledger_member *member = &ledger->members[i];
        good = msy_cursor_copy(&in, member->device, sizeof member->device) &&
               msy_cursor_varint(&in, &member->next_read);
    }
    if (!good) {
        return MESHSYNC_E_PROTOCOL;
    }
    memcpy(&ledger->at, numbers, sizeof numbers);
    ledger->members_count = (uint32_t)count;
    meshsync_status status = format_get_vector(&in, &ledger->held);
    status = status == MESHSYNC_OK ? format_get_vector(&in, &ledger->missing) : status;
    if (!msy_cursor_be64(&in, &ledger->root_seals)) {
        ledger->root_seals = 0; /* Without the field, a crowded mailbox is rewritten once. */
    }
    uint8_t flags = 0;
    if (msy_cursor_left(&in) > 0) {
        (void)msy_cursor_u8(&in, &flags);
    }
    ledger->requests.waiting = (flags & FORMAT_REQUESTS) != 0;
    ledger->omitted = (flags & FORMAT_OMITTED) != 0;
    ledger->refused = (flags & FORMAT_REFUSED) != 0;
    ledger->secret_is_shared = (flags & FORMAT_SHARED) != 0;
    ledger->secret_is_tentative = (flags & FORMAT_TENTATIVE) != 0;
    status = status == MESHSYNC_OK ? format_get_secret(&in, &ledger->secret) : status;
    good = format_get_list(&in, ledger->earlier, sizeof *ledger->earlier, sizeof ledger->earlier,
                           &ledger->earlier_count) &&
           format_get_list(&in, ledger->predecessors, sizeof *ledger->predecessors,
                           sizeof ledger->predecessors, &ledger->predecessors_count);
    for (uint32_t i = 0; i < ledger->members_count; i++) {
        ledger->members[i].decompresses = msy_cursor_u8(&in, &flags) && flags == 1;
    }
    return status == MESHSYNC_OK && !good ? MESHSYNC_E_PROTOCOL : status;
}
