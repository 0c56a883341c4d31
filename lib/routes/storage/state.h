/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a session that the log and the keys share: a view of the space, and the ledger. */
#ifndef MSY_STORAGE_STATE_H
#define MSY_STORAGE_STATE_H

#include "access/audience.h"
#include "access/storage_record.h"
#include "base/internal_collections.h"
#include "bucket/bucket.h"
#include "courier/view.h"
#include "secure/envelope.h"
#include "storage/formats.h"
#include "storage/storage.h"

enum { MSY_KEY_OBJECT_NAME_BYTES = 5 + 32 + 1 }; /* "keys/", its hash, and a zero. */

struct msy_storage_state {
    struct msy_storage_place place;
    struct msy_relay_view view;
    struct msy_audience audience;
    struct msy_space_row_descriptor row;
    struct msy_storage_ledger ledger;
    struct msy_bucket_caller caller; /* Used by msy_storage.backend, if that is a bucket. */
    struct msy_buf exported;         /* Holds msy_storage.keys. */
    uint8_t ticket_seed[32];         /* Zeros once the storage has keys for this device. */
    uint8_t write_public[32];        /* Of msy_storage.write_key. */
    /* Envelopes are signed with the device's secret key. A node that is a client of another process
     * does not hold that key, so its session loads the key and the key ring from the node's folder.
     * Both are owned, and are NULL if the node has its own. */
    struct msy_identity *loaded_identity;
    struct msy_keyring *loaded_ring;
    const struct msy_identity *identity; /* The node's or the loaded one. Borrowed. */
    struct msy_envelope *envelope;       /* Seals envelopes with that identity. */

    uint64_t deadline_ms; /* Monotonic, or 0 for none. */
    uint64_t assertions;  /* msy_assert_failures() when the session was opened. */
    uint64_t replayed;    /* The fingerprint of the tags that the log turned out to lack. */
    uint64_t in_bytes, out_bytes;
    uint64_t uploads;        /* Number of puts that no listing has followed. */
    bool has_read;           /* The last read has reached the end of the log. */
    bool has_summary;        /* The last listing of the log had the root of one. */
    bool has_compacted;      /* A requested compaction or repair is done, and is not repeated. */
    bool wants_compaction;   /* A compaction is due, but its failure is no error. */
    bool is_unsaved;         /* The node is full, so only this session has the latest ledger. */
    bool heard_other;        /* The session has counted an envelope of another member. */
    bool is_background;      /* The node itself started the visit, so no caller waits for it. */
    bool is_sync;            /* The visit is the whole call, and no part of a push or pull. */
    bool is_workcopy;        /* A push, pull or prune, which confirms the tags by itself. */
    bool is_current;         /* The session is for the space's own URL, and ends if that changes. */
    bool lacks_files;        /* The last upload left files that neither side has. */
    bool lacks_marker;       /* The object `id` is lost or damaged. */
    bool defers_outcome;     /* A visit stores only its final result. */
    meshsync_error unusable; /* Why the last read could not use an envelope, or else OK. */

    /* A damaged key object that the last read has met, or else empty. */
    char damaged_keys[MSY_KEY_OBJECT_NAME_BYTES];

    /* See storage_time.h. The offset is the storage's clock minus this machine's, or 0. */
    bool has_time, has_warned_of_clock;
    int64_t clock_offset_ms;

    meshsync_error archived_keys; /* How the last read failed on an archived key object, or OK. */
    const uint8_t *recovery_seed; /* If set, it opens key objects in place of a ticket. */
    meshsync_error erasure_delay; /* See msy_packs_erase(). */
};

/* Like msy_storage_open(), but without a backend. `url`, unless NULL, replaces the space's own. */
meshsync_status msy_storage_new(meshsync_space *space, const char *url,
                                struct msy_storage **storage, meshsync_error *error);
/* Sets an empty URL if the space has no storage. */
meshsync_status msy_storage_find(meshsync_space *space, struct msy_storage_place *place,
                                 meshsync_error *error);
/* Opens the view, lists the audience, and accepts the keys that have become acceptable. */
meshsync_status msy_storage_look(struct msy_storage *storage, meshsync_error *error);
/* Sets `identity` and `envelope`. In a client, the first call loads the device's key. */
meshsync_status msy_storage_identify(struct msy_storage *storage, meshsync_error *error);

/* The row MSY_STORAGE_ROW_OUTCOME. */
struct msy_storage_outcome {
    uint8_t synced_ms[8], status[4];
    char problem[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
};
void msy_storage_get_outcome(const struct msy_storage *storage,
                             struct msy_storage_outcome *outcome);

/* Runs a step on the stored ledger, and stores it even after a failure. The sessions of one node
 * take turns, so that they do not upload the same changes. */
typedef meshsync_status (*msy_storage_step_fn)(struct msy_storage *storage, const void *argument,
                                               meshsync_error *error);
meshsync_status msy_storage_step(struct msy_storage *storage, msy_storage_step_fn step,
                                 const void *argument, meshsync_error *error);
/* Writes a local row, unless it has this value. */
meshsync_status msy_storage_put_row(meshsync_space *space, enum msy_relay_row row,
                                    meshsync_bytes value, meshsync_error *error);

/* True if the space holds the versions of a pushed path. */
static inline bool msy_storage_is_pushed(const struct msy_storage *storage)
{
    meshsync_collection_info info = {.size = sizeof info};
    return meshsync_collection_find((meshsync_space *)storage->space->handle,
                                    MSY_VERSIONS_COLLECTION, &info, NULL) == MESHSYNC_OK;
}

/* These poll before their request. A get replaces `out` with up to `len` bytes. A put and a
 * deletion begin with the object's spare, if it has one, except in their single forms. */
meshsync_status msy_storage_get(struct msy_storage *storage, const char *name, uint64_t offset,
                                size_t len, struct msy_buf *out, meshsync_error *error);
meshsync_status msy_storage_put(struct msy_storage *storage, const char *name, meshsync_bytes bytes,
                                meshsync_error *error);
meshsync_status msy_storage_delete(struct msy_storage *storage, const char *name,
                                   meshsync_error *error);
meshsync_status msy_storage_put_single(struct msy_storage *storage, const char *name,
                                       meshsync_bytes bytes, meshsync_error *error);
meshsync_status msy_storage_delete_single(struct msy_storage *storage, const char *name,
                                          meshsync_error *error);

/* True until this device has announced itself in the storage. */
static inline bool msy_storage_needs_ticket(const struct msy_storage *storage)
{
    static const uint8_t none[32];
    return !msy_secret_equal(storage->state->ticket_seed, none, sizeof none);
}

static inline bool msy_storage_has_flag(const struct msy_storage *storage, uint64_t flags)
{
    return (storage->options.flags & flags) != 0;
}

#endif
