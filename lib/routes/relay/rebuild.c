/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the readable rows into a new index, and counts them again. Where the old index cannot
 * answer, the roster and the intact leaf pages stand in. Every envelope gets a new mark, so the
 * members read the mailbox from its start and upload what is missing. */
#include "relay/rebuild.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "content_store/content_store.h"
#include "fs/fs.h"
#include "node/node.h"
#include "relay/roster.h"
#include "relay/serve.h"
#include "store/lmdb_carve.h"

enum {
    REBUILD_COMMIT_ROWS = 1024,   /* At most 64 MiB. */
    REBUILD_QUOTA_BYTES = 1 << 30 /* For a mailbox whose own row is lost. */
};

struct rebuild {
    struct msy_relay_storage from, to;
    void (*copy)(struct rebuild *rebuild, const struct msy_relay_key *key);
    struct msy_buf roster, scratch;
    uint64_t rows;
    bool is_damaged;
    char folder[PATH_MAX + 16], source[PATH_MAX + 32], target[PATH_MAX + 32];
};

/* Damage may have ended the transaction, so this begins another. */
static void rebuild_skip_damage(struct rebuild *rebuild)
{
    if (rebuild->from.failed == MESHSYNC_E_STORE_CORRUPT && rebuild->from.index != NULL) {
        rebuild->is_damaged = true;
        (void)msy_relay_commit(&rebuild->from);
        msy_relay_begin(&rebuild->from, MSY_TXN_READ);
    }
}

/* Moves the key to the adjacent row, and copies that. An empty key is at either end. */
static meshsync_status rebuild_step(struct rebuild *rebuild, struct msy_relay_key *key, bool back)
{
    struct msy_store_iter *iter = NULL;
    meshsync_bytes found = {NULL, 0}, value;
    meshsync_status status =
        rebuild->to.failed != MESHSYNC_OK ? rebuild->to.failed : rebuild->from.failed;
    status = status == MESHSYNC_OK ? msy_store_iter_open(rebuild->from.txn, MSY_RELAY_TABLE, &iter)
                                   : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_store_release(rebuild->from.txn, 0);
    key->bytes[key->len] = 0;
    const meshsync_bytes at = msy_bytes(key->bytes, key->len + (back ? 0 : 1));
    status = back ? msy_store_seek_before(iter, at, &found, &value)
                  : msy_store_seek(iter, at, &found, &value);
    if (status == MESHSYNC_OK && (found.len == 0 || found.len >= sizeof key->bytes ||
                                  (at.len > 0 && back != (msy_bytes_compare(found, at) < 0)))) {
        status = MESHSYNC_E_STORE_CORRUPT;
    }
    if (status == MESHSYNC_OK) {
        *key = msy_relay_key(found.data[0], NULL, found.data + 1, found.len - 1);
    }
    msy_store_iter_close(iter);
    if (status == MESHSYNC_OK) {
        rebuild->copy(rebuild, key);
    } else if (status != MESHSYNC_E_END) {
        (void)msy_relay_check(&rebuild->from, status);
    }
    rebuild_skip_damage(rebuild);
    return status;
}

/* Visits each readable row at least once. After damage, it seeks ever further ahead, and then reads
 * backwards to the other side of the damage. */
static meshsync_status rebuild_scan(struct rebuild *rebuild,
                                    void (*copy)(struct rebuild *, const struct msy_relay_key *))
{
    struct msy_relay_key key = {.len = 1};
    meshsync_status status = MESHSYNC_OK;
    rebuild->copy = copy;
    while (status == MESHSYNC_OK) {
        status = rebuild_step(rebuild, &key, false);
        if (status != MESHSYNC_E_STORE_CORRUPT) {
            continue;
        }
        const struct msy_relay_key good = key;
        rebuild->is_damaged = true;
        while (status == MESHSYNC_E_STORE_CORRUPT && key.len > 0) {
            if (++key.bytes[key.len - 1] == 0) {
                key.len -= 1;
            } else {
                status = rebuild_step(rebuild, &key, false);
            }
        }
        struct msy_relay_key back = key;
        for (bool more = true; more;) {
            more = rebuild_step(rebuild, &back, true) == MESHSYNC_OK &&
                   msy_bytes_compare(msy_bytes(back.bytes, back.len),
                                     msy_bytes(good.bytes, good.len)) > 0;
        }
    }
    status = status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? rebuild->from.failed
                                                                            : status;
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

static void rebuild_check(struct rebuild *rebuild, const struct msy_relay_key *key)
{
    struct msy_relay_box box;
    struct msy_relay_row row;
    if (key->bytes[0] == MSY_RELAY_BOX || !msy_relay_get(&rebuild->from, key, &row)) {
        return;
    }
    if (key->bytes[0] == MSY_RELAY_NAME &&
        !msy_relay_box_get(&rebuild->from, row.data.data, &box)) {
        rebuild->is_damaged = true;
    }
}

static bool rebuild_roster_box(const struct rebuild *rebuild, const uint8_t *id,
                               struct msy_relay_box *box)
{
    struct msy_cursor rows;
    struct msy_relay_key key;
    meshsync_bytes value;
    msy_cursor_init(&rows, msy_buf_bytes(&rebuild->roster));
    while (msy_roster_next(&rows, &key, &value)) {
        if (key.bytes[0] == MSY_RELAY_BOX && memcmp(key.bytes + 1, id, MSY_MAILBOX_ID_BYTES) == 0) {
            return msy_relay_box_decode(value, box);
        }
    }
    return false;
}

/* Creates an empty mailbox for a name. One whose name is lost is called by its id. */
static void rebuild_box(struct rebuild *rebuild, const struct msy_relay_key *name,
                        const uint8_t *id)
{
    struct msy_relay_box old;
    if (msy_relay_box_get(&rebuild->to, id, &old)) {
        return;
    }
    if (!msy_relay_box_get(&rebuild->from, id, &old) && !rebuild_roster_box(rebuild, id, &old)) {
        old = (struct msy_relay_box){.quota_bytes = REBUILD_QUOTA_BYTES};
    }
    const struct msy_mailbox_position start = {old.dropped.seq, msy_relay_random(&rebuild->to)};
    const struct msy_relay_box box = {.version = old.version + 1,
                                      .quota_bytes = old.quota_bytes,
                                      .dropped = start,
                                      .envelope = start,
                                      .last = old.last,
                                      .written_ms = old.written_ms,
                                      .has_ticket = old.has_ticket,
                                      .hashes = old.hashes};
    msy_relay_box_put(&rebuild->to, id, &box);
    msy_relay_put(&rebuild->to, name, &(struct msy_relay_row){.data = {id, MSY_MAILBOX_ID_BYTES}});
}

static void rebuild_named(struct rebuild *rebuild, const struct msy_relay_key *key)
{
    struct msy_relay_row row;
    if (key->bytes[0] == MSY_RELAY_NAME && msy_relay_get(&rebuild->from, key, &row)) {
        rebuild_box(rebuild, key, row.data.data);
    }
}

static void rebuild_unnamed(struct rebuild *rebuild, const struct msy_relay_key *key)
{
    char text[32];
    const uint8_t kind = key->bytes[0];
    const struct msy_relay_key deleted = msy_relay_key(MSY_RELAY_DELETED, key->bytes + 1, NULL, 0);
    struct msy_relay_row row;
    if ((kind == MSY_RELAY_BOX || kind == MSY_RELAY_BLOB || kind == MSY_RELAY_ITEM) &&
        !msy_relay_get(&rebuild->from, &deleted, &row)) {
        rebuild_skip_damage(rebuild);
        (void)snprintf(text, sizeof text, "recovered-%016llx",
                       (unsigned long long)msy_get_be64(key->bytes + 1));
        const struct msy_relay_key name = msy_relay_key(MSY_RELAY_NAME, NULL, text, strlen(text));
        rebuild_box(rebuild, &name, key->bytes + 1);
    }
}

/* Unfinished uploads and join requests are left out, because their devices repeat them. */
static void rebuild_add(struct rebuild *rebuild, const struct msy_relay_key *key,
                        struct msy_relay_row row)
{
    struct msy_relay_storage *to = &rebuild->to;
    const uint8_t kind = key->bytes[0];
    struct msy_relay_box box;
    struct msy_relay_row file;
    if (key->len <= MSY_RELAY_PREFIX_BYTES || msy_relay_get(to, key, &file) ||
        !msy_relay_box_get(to, key->bytes + 1, &box)) {
        return;
    }
    if (kind == MSY_RELAY_ITEM && row.value == 0 && row.at.seq > box.dropped.seq) {
        row.at.mark = msy_relay_random(to);
        box.envelope = row.at.seq > box.envelope.seq ? row.at : box.envelope;
        box.last = row.at.seq > box.last ? row.at.seq : box.last;
        box.envelopes += 1;
        box.envelope_bytes += msy_relay_cost(row.size);
    } else if (kind == MSY_RELAY_BLOB) {
        box.blobs += 1;
        box.blob_bytes += msy_relay_cost(row.size);
    } else if (kind == MSY_RELAY_DEVICE) {
        box.devices += 1;
        box.administrators += row.value == MSY_MAILBOX_ADMIN ? 1 : 0;
    } else if (kind != MSY_RELAY_BAR && kind != MSY_RELAY_PREDECESSOR) {
        return;
    }
    if (row.file != 0) {
        const struct msy_relay_key file_key = msy_relay_number_key(MSY_RELAY_FILE, NULL, row.file);
        (void)msy_relay_get(to, &file_key, &file);
        msy_relay_put(to, &file_key, &(struct msy_relay_row){.value = file.value + 1});
    }
    msy_relay_put(to, key, &row);
    msy_relay_box_put(to, key->bytes + 1, &box);
    if (++rebuild->rows % REBUILD_COMMIT_ROWS == 0 && msy_relay_commit(to) == MESHSYNC_OK) {
        msy_relay_begin(to, MSY_TXN_WRITE);
    }
}

static void rebuild_row(struct rebuild *rebuild, const struct msy_relay_key *key)
{
    struct msy_relay_row row;
    if (key->len > MSY_RELAY_PREFIX_BYTES && msy_relay_get(&rebuild->from, key, &row)) {
        rebuild_add(rebuild, key, row);
    }
}

/* A copy of a row may be outdated, so it is needed only if the old index cannot answer for its key,
 * or lacks the whole mailbox, as after the loss of its journal. */
static bool rebuild_needs(struct rebuild *rebuild, const struct msy_relay_key *key)
{
    struct msy_relay_storage *from = &rebuild->from;
    struct msy_relay_box box;
    struct msy_relay_row row;
    rebuild_row(rebuild, key); /* The scan misses rows between two damaged ones. */
    const bool is_unknown =
        from->failed != MESHSYNC_OK ||
        (!msy_relay_box_get(from, key->bytes + 1, &box) && from->failed == MESHSYNC_OK);
    rebuild_skip_damage(rebuild);
    return is_unknown && !msy_relay_get(&rebuild->to, key, &row);
}

static void rebuild_from_roster(struct rebuild *rebuild)
{
    struct msy_cursor rows;
    struct msy_relay_key key;
    struct msy_relay_row row, other;
    meshsync_bytes value;
    msy_cursor_init(&rows, msy_buf_bytes(&rebuild->roster));
    while (msy_roster_next(&rows, &key, &value)) {
        if (key.bytes[0] == MSY_RELAY_BOX ||
            !msy_relay_row_decode(msy_bytes(key.bytes, key.len), value, &row) ||
            msy_relay_get(&rebuild->to, &key, &other)) {
            continue;
        }
        if (key.bytes[0] == MSY_RELAY_NAME) {
            rebuild_box(rebuild, &key, row.data.data);
            rebuild_skip_damage(rebuild);
        } else if (rebuild_needs(rebuild, &key)) {
            rebuild_add(rebuild, &key, row);
        }
    }
}

/* The file of a dropped envelope is gone, and a dropped blob is a hole in its pack. */
static bool rebuild_has_bytes(struct rebuild *rebuild, bool is_blob,
                              const struct msy_relay_row *row)
{
    struct msy_buf *bytes = &rebuild->scratch;
    msy_buf_reset(bytes);
    return row->file == 0 ||
           (row->size > 0 && msy_relay_read(&rebuild->to, row, 0, is_blob ? row->size : 1, bytes) &&
            (!is_blob || msy_crc32c(0, bytes->data, bytes->len) == row->value));
}

/* Takes only envelopes and blobs, which the members verify. A free page may list a revoked
 * device. */
static void rebuild_carved(void *user, meshsync_bytes name, meshsync_bytes value)
{
    struct rebuild *rebuild = user;
    struct msy_relay_row row;
    const bool is_blob =
        name.data[0] == MSY_RELAY_BLOB && name.len == MSY_RELAY_PREFIX_BYTES + MSY_BLOB_NAME_BYTES;
    const bool is_item =
        name.data[0] == MSY_RELAY_ITEM && name.len == MSY_RELAY_PREFIX_BYTES + sizeof row.at.seq;
    if (!(is_blob || is_item) || !msy_relay_row_decode(name, value, &row) ||
        row.at.seq > INT64_MAX ||
        (is_item && row.at.seq != msy_get_be64(name.data + MSY_RELAY_PREFIX_BYTES))) {
        return;
    }
    const struct msy_relay_key key = msy_relay_key(name.data[0], NULL, name.data + 1, name.len - 1);
    if (rebuild_needs(rebuild, &key) && rebuild_has_bytes(rebuild, is_blob, &row)) {
        rebuild_add(rebuild, &key, row);
    }
}

static meshsync_status rebuild_copy(struct rebuild *rebuild, const uint8_t *store_key)
{
    meshsync_status status = msy_roster_load(rebuild->to.disk.fd, store_key, &rebuild->roster);
    status = status == MESHSYNC_OK ? rebuild_scan(rebuild, rebuild_named) : status;
    if (status == MESHSYNC_OK) {
        rebuild_from_roster(rebuild);
    }
    status = status == MESHSYNC_OK ? rebuild_scan(rebuild, rebuild_unnamed) : status;
    status = status == MESHSYNC_OK ? rebuild_scan(rebuild, rebuild_row) : status;
    /* Without the roster, dropped envelopes might pass for current ones. */
    return status == MESHSYNC_OK && rebuild->roster.len > 0
               ? msy_lmdb_carve(rebuild->to.alloc, rebuild->target, store_key, rebuild_carved,
                                rebuild)
               : status;
}

static meshsync_status rebuild_write(struct rebuild *rebuild, struct msy_store_options options,
                                     meshsync_error *error)
{
    const char *path = options.path;
    options.path = rebuild->folder;
    options.direct_count = UINT32_MAX; /* Without a journal, the index is one file. */
    meshsync_status status = msy_cstore_destroy(rebuild->folder, error);
    status =
        status == MESHSYNC_OK ? msy_store_open_lmdb(&options, &rebuild->to.index, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_relay_begin(&rebuild->to, MSY_TXN_WRITE);
    rebuild->to.disk.fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    status = rebuild->to.disk.fd >= 0 ? rebuild_copy(rebuild, options.key) : msy_cs_status(errno);
    (void)msy_relay_check(&rebuild->to, status);
    status = msy_relay_commit(&rebuild->to);
    msy_store_close(rebuild->to.index);
    if (rebuild->to.disk.fd >= 0) {
        (void)close(rebuild->to.disk.fd); /* Nothing was written. */
    }
    return status;
}

static meshsync_status rebuild_install(struct rebuild *rebuild, const char *path,
                                       meshsync_error *error)
{
    (void)snprintf(rebuild->source, sizeof rebuild->source, "%s/data.mdb", rebuild->folder);
    const meshsync_status status = msy_node_set_aside(path, error);
    if (status == MESHSYNC_OK && (rename(rebuild->source, rebuild->target) != 0 ||
                                  msy_fs_sync_parent(rebuild->target) != 0)) {
        return msy_fs_fail(path, errno, "cannot install rebuilt/data.mdb", error);
    }
    return status == MESHSYNC_OK ? msy_cstore_destroy(rebuild->folder, error) : status;
}

/* Opens the old index. One that cannot be opened for damage has no readable rows. */
static meshsync_status rebuild_open(struct rebuild *rebuild, struct msy_store_options options,
                                    meshsync_error *error)
{
    struct msy_relay_storage *from = &rebuild->from;
    meshsync_status status = msy_store_open_lmdb(&options, &from->index, error);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        rebuild->is_damaged = true;
        options.loss = MSY_LOSS_SALVAGE;
        status = msy_store_open_lmdb(&options, &from->index, error);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        options.read_only = true; /* Only a reader tolerates damaged pages. */
        status = msy_store_open_lmdb(&options, &from->index, error);
    }
    if (msy_relay_check(from, status)) {
        status = msy_relay_storage_recover(from, MSY_TXN_READ);
        msy_relay_begin(from, MSY_TXN_READ);
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

meshsync_status msy_relay_rebuild(const struct msy_relay_storage *storage,
                                  struct msy_store_options options, bool *rebuilt,
                                  meshsync_error *error)
{
    struct rebuild *rebuild = msy_new(storage->alloc, sizeof *rebuild);
    if (rebuild == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)snprintf(rebuild->folder, sizeof rebuild->folder, "%s/rebuilt", options.path);
    (void)snprintf(rebuild->target, sizeof rebuild->target, "%s/data.mdb", options.path);
    msy_buf_init(&rebuild->roster, storage->alloc, MSY_RELAY_ROSTER_BYTES_MAX);
    msy_buf_init(&rebuild->scratch, storage->alloc, MSY_MAILBOX_MESSAGE_BYTES_MAX);
    msy_relay_storage_init(&rebuild->from, storage->alloc, storage->log, storage->entropy);
    msy_relay_storage_init(&rebuild->to, storage->alloc, storage->log, storage->entropy);
    meshsync_status status = rebuild_open(rebuild, options, error);
    status = status == MESHSYNC_OK ? rebuild_scan(rebuild, rebuild_check) : status;
    *rebuilt = status == MESHSYNC_OK && rebuild->is_damaged;
    status = *rebuilt ? rebuild_write(rebuild, options, error) : status;
    (void)msy_relay_commit(&rebuild->from); /* It has only read. */
    msy_store_close(rebuild->from.index);
    if (status == MESHSYNC_OK && *rebuilt) {
        status = rebuild_install(rebuild, options.path, error);
    }
    msy_buf_fini(&rebuild->roster);
    msy_buf_fini(&rebuild->scratch);
    msy_relay_storage_fini(&rebuild->from);
    msy_relay_storage_fini(&rebuild->to);
    msy_free(storage->alloc, rebuild, sizeof *rebuild);
    return status;
}
