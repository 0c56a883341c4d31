/* SPDX-License-Identifier: Apache-2.0 */
/* Writes bundle files from the log and applies them to a space. bundle.h describes the layout. */
#include "node/bundle.h"

#include "node/sealed_file.h"
#include "secure/crypto.h"
#include "wire/change.h"
#include "wire/message.h"

/* Target size of one CHANGES message in a bundle, in bytes. */
#define MSY_BUNDLE_MESSAGE_BYTES_GOOD (256u << 10)
/* Approximate size in bytes of the batches in which a bundle's changes are submitted to the writer
 * thread. */
#define MSY_BUNDLE_BATCH_BYTES_GOOD (4u << 20)
/* Maximum number of entries that bundle_expand() adds to a bundle's version vector. */
#define MSY_BUNDLE_EPOCHS_MAX 4096u

enum {
    BUNDLE_VERSION = 1,
    BUNDLE_HEADER_BYTES = 128,
    BUNDLE_MAGIC_BYTES = 16,
    /* Offsets of the header's fields. All other bytes are zero. */
    BUNDLE_AT_VERSION = 16,
    BUNDLE_AT_SPACE = 24,
    BUNDLE_AT_MAKER = 40,
    BUNDLE_AT_LENGTH = 72,
    BUNDLE_AT_CHANGES = 80,
    BUNDLE_CHANNEL = 0 /* Messages need a channel number; bundles do not use it. */
};

static const uint8_t bundle_magic[BUNDLE_MAGIC_BYTES] = "meshsync bundle";
static const char bundle_label[] = "the bundle";

/* A bundle being read or written. */
struct bundle {
    struct msy_file file;
    uint8_t header[BUNDLE_HEADER_BYTES];
    meshsync_bundle_info info;
    uint64_t at;               /* Current offset in the file. */
    uint64_t end;              /* Offset after the last message. */
    struct msy_buf buf;        /* When writing, the messages not yet written to the file. When
                                  reading, the last message read. */
    struct msy_vector vector;  /* The version vector of the bundle's creator, extended by
                                  bundle_expand(). */
    struct msy_change *change; /* Scratch space for checking a change before it is written.
                                  Owned. */
    struct msy_buf hashes;     /* Scratch space for the op hashes of the change being checked. */
    struct msy_alloc *alloc;
    bool trusted; /* True if the user trusts the file. Only then may it contain changes whose values
                     were removed by an erasure. */
    meshsync_error *error;
};

static void bundle_init(struct bundle *bundle, struct msy_alloc *alloc, meshsync_error *error)
{
    memset(bundle, 0, sizeof *bundle);
    bundle->file = (struct msy_file){.fd = -1,
                                     .label = bundle_label,
                                     .alloc = alloc,
                                     .header = bundle->header,
                                     .header_len = sizeof bundle->header};
    bundle->info.size = sizeof bundle->info;
    bundle->error = error;
    msy_buf_init(&bundle->buf, alloc, (size_t)2 * MSY_MESSAGE_BYTES_MAX);
    msy_vector_init(&bundle->vector, alloc);
    bundle->alloc = alloc;
    msy_buf_init(&bundle->hashes, alloc, (size_t)MSY_CHANGE_OPS_MAX * MSY_CHANGE_HASH_BYTES);
}

static void bundle_fini(struct bundle *bundle)
{
    msy_file_close(&bundle->file);
    if (bundle->change != NULL) {
        msy_change_fini(bundle->change);
        msy_free(bundle->alloc, bundle->change, sizeof *bundle->change);
    }
    msy_buf_fini(&bundle->hashes);
    msy_buf_fini(&bundle->buf);
    msy_vector_fini(&bundle->vector);
}

/* ---- Reading ---- */

static meshsync_status bundle_open(struct bundle *bundle, const meshsync_node *node,
                                   const char *path)
{
    const uint8_t *header = bundle->header;
    meshsync_error *error = bundle->error;
    meshsync_status status = msy_file_open(&bundle->file, path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (memcmp(header, bundle_magic, sizeof bundle_magic) != 0) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT, "the file is not a bundle");
    }
    uint32_t version = msy_get_be32(header + BUNDLE_AT_VERSION);
    if (version != BUNDLE_VERSION) {
        return msy_fail(error, MESHSYNC_E_STORE_VERSION,
                        "the bundle has format %u, this release supports %d", (unsigned)version,
                        (int)BUNDLE_VERSION);
    }
    uint64_t length = msy_get_be64(header + BUNDLE_AT_LENGTH);
    status = msy_file_verify(&bundle->file, length, node->options.path, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    memcpy(bundle->info.space, header + BUNDLE_AT_SPACE, sizeof bundle->info.space);
    memcpy(bundle->info.maker, header + BUNDLE_AT_MAKER, sizeof bundle->info.maker);
    bundle->at = BUNDLE_HEADER_BYTES;
    bundle->end = BUNDLE_HEADER_BYTES + length;
    bundle->info.bytes = bundle->end + MSY_HASH_BYTES;
    return MESHSYNC_OK;
}

static meshsync_status bundle_malformed(const struct bundle *bundle)
{
    return msy_fail(bundle->error, MESHSYNC_E_PROTOCOL, "the bundle is malformed before byte %llu",
                    (unsigned long long)bundle->at);
}

/* Reads the next message into buf. Returns E_END after the last message. */
static meshsync_status bundle_next(struct bundle *bundle, uint8_t *type, meshsync_bytes *content)
{
    uint8_t head[MSY_MESSAGE_HEAD_BYTES];
    uint32_t len = 0;
    if (bundle->at == bundle->end) {
        return MESHSYNC_E_END;
    }
    if (bundle->end - bundle->at < sizeof head) {
        return bundle_malformed(bundle);
    }
    meshsync_status status =
        msy_file_read(&bundle->file, head, sizeof head, bundle->at, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_message_head(head, type, &len);
    bundle->at += sizeof head;
    if (len > MSY_MESSAGE_BYTES_MAX || len > bundle->end - bundle->at) {
        return bundle_malformed(bundle);
    }
    msy_buf_reset(&bundle->buf);
    status = msy_buf_reserve(&bundle->buf, len);
    if (status != MESHSYNC_OK) {
        return msy_fail(bundle->error, status, "out of memory");
    }
    status = msy_file_read(&bundle->file, bundle->buf.data, len, bundle->at, bundle->error);
    bundle->buf.len = len;
    bundle->at += len;
    *content = msy_buf_bytes(&bundle->buf);
    return status;
}

/* Reads the version vector of the bundle at path, which must belong to the space. */
static meshsync_status bundle_base(struct bundle *base, const char *path,
                                   const meshsync_space *space)
{
    uint8_t type = 0;
    meshsync_bytes content = {NULL, 0};
    struct msy_tips tips;
    struct msy_tip tip;
    base->file.label = "the base";
    meshsync_status status = bundle_open(base, space->node, path);
    if (status == MESHSYNC_OK &&
        memcmp(base->info.space, space->id, sizeof base->info.space) != 0) {
        status = msy_fail(base->error, MESHSYNC_E_INVALID, "the base belongs to another space");
    }
    while (status == MESHSYNC_OK) {
        status = bundle_next(base, &type, &content);
        if (status != MESHSYNC_OK || type != MSY_MESSAGE_VECTOR) {
            break; /* All VECTOR messages are at the start of the file. */
        }
        if (!msy_message_get_tips(content, &tips)) {
            return bundle_malformed(base);
        }
        while (status == MESHSYNC_OK && msy_tips_next(&tips, &tip)) {
            status = msy_vector_raise(&base->vector, &tip);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Writing ---- */

static meshsync_status bundle_flush(struct bundle *bundle)
{
    meshsync_status status =
        msy_file_write(&bundle->file, bundle->buf.data, bundle->buf.len, bundle->at, bundle->error);
    bundle->at += bundle->buf.len;
    msy_buf_reset(&bundle->buf);
    return status;
}

static meshsync_status bundle_put_vector(struct bundle *bundle)
{
    const struct msy_vector *vector = &bundle->vector;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t at = 0; at < vector->count && status == MESHSYNC_OK;) {
        uint32_t left = vector->count - at;
        uint32_t n = left < MSY_MESSAGE_TIPS_MAX ? left : (uint32_t)MSY_MESSAGE_TIPS_MAX;
        status = msy_message_put_tips(&bundle->buf, MSY_MESSAGE_VECTOR, BUNDLE_CHANNEL,
                                      n < left ? 1 : 0, vector->tips + at, n);
        if (status == MESHSYNC_OK) {
            status = bundle_flush(bundle);
        }
        at += n;
    }
    return status;
}

/* Checks that the change in a log record matches the record's hash. */
static meshsync_status bundle_check(struct bundle *bundle, const struct msy_record *record)
{
    if (msy_record_has_checksum(record)) {
        return MESHSYNC_OK; /* The checksum was compared when the record was read. */
    }
    if (bundle->change == NULL) {
        bundle->change = (struct msy_change *)msy_new(bundle->alloc, sizeof *bundle->change);
        if (bundle->change == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_change_init(bundle->change, bundle->alloc);
    }
    meshsync_status status = msy_change_parse(bundle->change, record->change, NULL);
    if (status == MESHSYNC_OK) {
        status =
            msy_change_check(&msy_hasher_default, bundle->change, record->hash, &bundle->hashes);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY ? status
                                                                   : MESHSYNC_E_STORE_CORRUPT;
}

/* Appends one CHANGES message to the bundle's buffer. The message holds about
 * MSY_BUNDLE_MESSAGE_BYTES_GOOD bytes of changes, which are taken from `stream`. */
static meshsync_status bundle_put_message(struct bundle *bundle, struct msy_stream *stream,
                                          struct msy_store_txn *txn)
{
    uint64_t lsn = 0;
    struct msy_record record;
    meshsync_status status =
        msy_message_begin_changes(&bundle->buf, BUNDLE_CHANNEL, MSY_CHANGES_DURABLE);
    while (status == MESHSYNC_OK && stream->count > 0 &&
           bundle->buf.len < MSY_BUNDLE_MESSAGE_BYTES_GOOD) {
        status = msy_stream_peek(stream, txn, &lsn, &record);
        if (status == MESHSYNC_OK && msy_record_lacks_ops(&record)) {
            return MESHSYNC_E_FORGOTTEN;
        }
        if (status == MESHSYNC_OK) {
            status = bundle_check(bundle, &record);
        }
        if (status == MESHSYNC_OK) {
            status = msy_message_put_change(&bundle->buf, 0, record.change);
        }
        if (status == MESHSYNC_OK) {
            bundle->info.changes += 1;
            status = msy_stream_advance(stream, txn);
        }
    }
    return status;
}

static meshsync_status bundle_unreadable(const struct bundle *bundle, meshsync_status status)
{
    return status == MESHSYNC_E_FORGOTTEN
               ? msy_fail(bundle->error, status,
                          "the receiver lacks changes that were compacted here: connect the two "
                          "nodes once, or use a base that includes these changes")
               : msy_fail(bundle->error, status, "the log cannot be read: %s",
                          meshsync_strerror(status));
}

/* Writes all changes to the file. Uses a separate read transaction for each message, because one
 * long transaction would prevent the store from reusing freed pages. */
static meshsync_status bundle_put_changes(struct bundle *bundle, meshsync_node *node,
                                          struct msy_stream *stream)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && stream->count > 0) {
        struct msy_store_txn *txn = NULL;
        status = msy_node_begin_read(node, &txn, bundle->error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        status = bundle_put_message(bundle, stream, txn);
        msy_node_end_read(txn);
        if (status != MESHSYNC_OK) {
            return bundle_unreadable(bundle, status);
        }
        status = bundle_flush(bundle);
    }
    return status;
}

/*
 * Adds each device's earlier epochs (runs of consecutively numbered changes) to the version vector,
 * newest first. The vector normally lists only a device's latest epoch, and the earlier epochs are
 * understood to be included. But a receiver that lacks the latest epoch cannot tell which epochs
 * preceded it. At most MSY_BUNDLE_EPOCHS_MAX epochs are added. If some are left out, the receiver's
 * reply merely contains some unnecessary changes.
 */
static meshsync_status bundle_expand(struct bundle *bundle, struct msy_store_txn *txn,
                                     uint32_t space)
{
    struct msy_vector *vector = &bundle->vector;
    struct msy_alloc *alloc = bundle->file.alloc;
    const uint32_t cap = vector->count + MSY_BUNDLE_EPOCHS_MAX;
    struct msy_tip *queue = (struct msy_tip *)msy_new_array(alloc, cap, sizeof *queue);
    uint32_t count = vector->count;
    meshsync_status status = queue == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        queue[i] = vector->tips[i];
    }
    for (uint32_t i = 0; i < count && count < cap && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch;
        status = msy_history_epoch(txn, space, &queue[i].actor, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            continue;
        }
        const struct msy_tip *known = msy_vector_get(vector, &epoch.predecessor.actor);
        if (known == NULL || known->seq < epoch.predecessor.seq) {
            queue[count] = epoch.predecessor;
            count += 1;
            status = msy_vector_raise(vector, &epoch.predecessor);
        }
    }
    msy_free(alloc, queue, cap * sizeof *queue);
    return status;
}

static meshsync_status bundle_plan_in(struct bundle *bundle, struct msy_store_txn *txn,
                                      uint32_t space, struct msy_vector *theirs,
                                      struct msy_stream *stream)
{
    meshsync_status status = msy_history_vector(txn, space, &bundle->vector);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_resolve_vector(txn, space, theirs);
    if (status == MESHSYNC_OK && stream != NULL) {
        status =
            msy_stream_plan(stream, txn, space, theirs, bundle->vector.tips, bundle->vector.count);
    }
    return status == MESHSYNC_OK ? bundle_expand(bundle, txn, space) : status;
}

static meshsync_status bundle_plan(struct bundle *bundle, meshsync_space *space,
                                   struct msy_vector *theirs, struct msy_stream *stream)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = bundle_plan_in(bundle, txn, msy_space_in(txn, space->number), theirs, stream);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(bundle->error, status, "cannot plan the bundle: %s",
                                            meshsync_strerror(status));
}

static meshsync_status bundle_finish(struct bundle *bundle)
{
    uint8_t *header = bundle->header;
    memcpy(header, bundle_magic, sizeof bundle_magic);
    msy_put_be32(header + BUNDLE_AT_VERSION, BUNDLE_VERSION);
    memcpy(header + BUNDLE_AT_SPACE, bundle->info.space, sizeof bundle->info.space);
    msy_put_be64(header + BUNDLE_AT_LENGTH, bundle->at - BUNDLE_HEADER_BYTES);
    msy_put_be64(header + BUNDLE_AT_CHANGES, bundle->info.changes);
    memcpy(header + BUNDLE_AT_MAKER, bundle->info.maker, sizeof bundle->info.maker);
    bundle->info.bytes = bundle->at + MSY_HASH_BYTES;
    return msy_file_seal(&bundle->file, bundle->at, bundle->error);
}

static meshsync_status bundle_fill(struct bundle *bundle, meshsync_space *space,
                                   struct msy_vector *theirs, enum msy_bundle_content content)
{
    struct msy_stream stream;
    msy_stream_init(&stream, &space->node->alloc);
    bundle->at = BUNDLE_HEADER_BYTES;
    memcpy(bundle->info.space, space->id, sizeof bundle->info.space);
    memcpy(bundle->info.maker, space->node->id, sizeof bundle->info.maker);
    meshsync_status status =
        bundle_plan(bundle, space, theirs, content == MSY_BUNDLE_CHANGES ? &stream : NULL);
    if (status == MESHSYNC_OK) {
        status = bundle_put_vector(bundle);
    }
    if (status == MESHSYNC_OK) {
        status = bundle_put_changes(bundle, space->node, &stream);
    }
    if (status == MESHSYNC_OK) {
        status = bundle_finish(bundle);
    }
    msy_stream_fini(&stream);
    return status;
}

/* Fails if the bundle `base` was created by a revoked device. The new bundle would be a reply to
 * `base`, and would give the revoked device the space's data. */
static meshsync_status bundle_check_maker(const struct bundle *base, const meshsync_space *space)
{
    struct msy_store_txn *txn = NULL;
    struct msy_access access;
    meshsync_status status = msy_node_begin_read(space->node, &txn, base->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_spaces_may(space->node, txn, msy_space_in(txn, space->number), base->info.maker,
                            &access);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return bundle_unreadable(base, status);
    }
    return access.why != MSY_ACCESS_REMOVED
               ? MESHSYNC_OK
               : msy_fail(base->error, MESHSYNC_E_REFUSED,
                          "the base was made by %016llx, which was removed from \"%s\": use a "
                          "member's request, or have an administrator grant that device a role",
                          (unsigned long long)msy_get_be64(base->info.maker), space->name);
}

meshsync_status msy_bundle_write(meshsync_space *space, const char *path, const char *base,
                                 enum msy_bundle_content content, meshsync_bundle_info *info,
                                 meshsync_error *error)
{
    struct bundle theirs;
    struct bundle bundle;
    meshsync_status status = MESHSYNC_OK;
    bundle_init(&theirs, &space->node->alloc, error);
    bundle_init(&bundle, &space->node->alloc, error);
    if (base != NULL) {
        status = bundle_base(&theirs, base, space);
        if (status == MESHSYNC_OK &&
            memcmp(theirs.info.maker, space->node->id, sizeof theirs.info.maker) != 0) {
            status = bundle_check_maker(&theirs, space);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_file_create(&bundle.file, path, space->node->options.path, error);
    }
    if (status == MESHSYNC_OK) {
        status = bundle_fill(&bundle, space, &theirs.vector, content);
        status = msy_file_finish(&bundle.file, path, status, error);
    }
    *info = bundle.info;
    bundle_fini(&bundle);
    bundle_fini(&theirs);
    return status;
}

/* ---- Applying ---- */

static meshsync_status bundle_space(const struct bundle *bundle, meshsync_node *node,
                                    meshsync_space **space)
{
    struct msy_space_row_descriptor row;
    struct msy_store_txn *txn = NULL;
    for (uint32_t i = 0;; i++) {
        meshsync_status status = msy_spaces_at(node, i, space, bundle->error);
        if (status == MESHSYNC_E_END) {
            return msy_fail(bundle->error, MESHSYNC_E_NOT_FOUND,
                            "this node does not have the bundle's space: join it with a ticket");
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (memcmp((*space)->id, bundle->info.space, sizeof bundle->info.space) == 0) {
            break;
        }
    }
    meshsync_status status = msy_node_begin_read(node, &txn, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_row(txn, msy_space_in(txn, (*space)->number), &row);
    const bool left = status == MESHSYNC_OK && row.left;
    msy_wipe(&row, sizeof row);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(bundle->error, status, "space \"%s\": %s", (*space)->name,
                        meshsync_strerror(status));
    }
    return left ? msy_fail(bundle->error, MESHSYNC_E_STATE, "this node has left space \"%s\"",
                           (*space)->name)
                : status;
}

/* Submits the changes collected in *work to the writer thread, and updates the counts in
 * bundle->info. */
static meshsync_status bundle_submit(struct bundle *bundle, const meshsync_space *space,
                                     struct msy_work **work)
{
    struct msy_answer answer;
    if (*work == NULL) {
        return MESHSYNC_OK;
    }
    (*work)->event.type = MSY_REPLICA_CHANGES;
    (*work)->event.space = space->number;
    (*work)->event.bytes = msy_buf_bytes(&(*work)->bytes);
    meshsync_status status = msy_writer_call(&space->node->writer, *work, &answer);
    *work = NULL;
    bundle->info.accepted += answer.received.accepted;
    bundle->info.duplicate += answer.received.duplicate;
    bundle->info.pending += answer.received.pending;
    bundle->info.rejected += answer.received.rejected;
    if (status == MESHSYNC_E_PROTOCOL) {
        /* Continue with the valid changes. msy_bundle_apply() reports the rejected ones at the
         * end. */
        return MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? MESHSYNC_OK
                                 : msy_fail(bundle->error, status, "%s", answer.error.message);
}

/*
 * Checks and counts the changes of one message.
 *
 * A redacted change is a change whose values were erased. Anyone with access to the file could have
 * removed the values, so redacted changes are accepted only if the user trusts the file.
 *
 * A partial change is a change from which compaction removed some ops. Partial changes are never
 * accepted. The receiver would have to ask the sender which values are still current, which is
 * impossible with a file.
 */
static meshsync_status bundle_precheck(struct bundle *bundle, meshsync_bytes list)
{
    struct msy_change_header header;
    struct msy_cursor cursor;
    meshsync_bytes change;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    msy_cursor_init(&cursor, list);
    while (msy_changes_next(&cursor, &change)) {
        const enum msy_change_form form = msy_change_parse_header(change, &header, &header_bytes,
                                                                  &signature, &body) == MESHSYNC_OK
                                              ? msy_change_form_of(body)
                                              : MSY_FORM_FULL; /* If the change is malformed, the
                                                                  replica rejects it later. */
        bundle->info.changes += 1;
        if (form == MSY_FORM_PARTIAL) {
            return bundle_malformed(bundle);
        }
        if (form == MSY_FORM_REDACTED && !bundle->trusted) {
            return msy_fail(bundle->error, MESHSYNC_E_REFUSED,
                            "values in the bundle are marked as erased, which cannot be verified: "
                            "if nobody can have altered the file, apply it as trusted (--trust)");
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status bundle_gather(struct bundle *bundle, const meshsync_space *space,
                                     struct msy_work **work, meshsync_bytes content)
{
    uint32_t channel = 0;
    uint32_t flags = 0;
    meshsync_bytes list;
    if (!msy_message_get_changes(content, &channel, &flags, &list)) {
        return bundle_malformed(bundle);
    }
    if (space == NULL) {
        return bundle_precheck(bundle, list);
    }
    if (*work == NULL) {
        *work = msy_work_new(space->node);
    }
    if (*work == NULL || msy_buf_append(&(*work)->bytes, list.data, list.len) != MESHSYNC_OK) {
        return msy_fail(bundle->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    return (*work)->bytes.len < MSY_BUNDLE_BATCH_BYTES_GOOD ? MESHSYNC_OK
                                                            : bundle_submit(bundle, space, work);
}

/* Applies all changes to the space. If space is NULL, only checks and counts them. */
static meshsync_status bundle_read_all(struct bundle *bundle, const meshsync_space *space)
{
    struct msy_work *work = NULL;
    uint8_t type = 0;
    meshsync_bytes content = {NULL, 0};
    bundle->at = BUNDLE_HEADER_BYTES;
    meshsync_status status = bundle_next(bundle, &type, &content);
    while (status == MESHSYNC_OK) {
        if (type == MSY_MESSAGE_CHANGES) {
            status = bundle_gather(bundle, space, &work, content);
        } else if (type != MSY_MESSAGE_VECTOR && type < MSY_MESSAGE_TYPE_OPTIONAL) {
            status = bundle_malformed(bundle);
        }
        if (status == MESHSYNC_OK) {
            status = bundle_next(bundle, &type, &content);
        }
    }
    if (status == MESHSYNC_E_END) {
        status = space != NULL ? bundle_submit(bundle, space, &work) : MESHSYNC_OK;
    }
    if (work != NULL) {
        work->release(work);
    }
    return status;
}

meshsync_status msy_bundle_apply(meshsync_node *node, const char *path, bool trusted,
                                 meshsync_bundle_info *info, meshsync_error *error)
{
    struct bundle bundle;
    meshsync_space *space = NULL;
    bundle_init(&bundle, &node->alloc, error);
    bundle.trusted = trusted;
    meshsync_status status = bundle_open(&bundle, node, path);
    if (status == MESHSYNC_OK) {
        status = bundle_space(&bundle, node, &space);
    }
    if (status == MESHSYNC_OK) {
        status = bundle_read_all(&bundle, NULL); /* Check first, so that a refused bundle has no
                                                    effect. */
    }
    if (status == MESHSYNC_OK) {
        status = bundle_read_all(&bundle, space);
    }
    if (status == MESHSYNC_OK && bundle.info.rejected > 0) {
        status = msy_fail(error, MESHSYNC_E_PROTOCOL,
                          "the bundle has invalid changes: %llu rejected, %llu applied",
                          (unsigned long long)bundle.info.rejected,
                          (unsigned long long)bundle.info.accepted);
    }
    *info = bundle.info;
    bundle_fini(&bundle);
    return status;
}
