/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the files of lib/contents/cold share. `lock` guards all members that change, and
 * is never held while a thread uses the storage or a content store. */
#ifndef MSY_COLD_TIER_H
#define MSY_COLD_TIER_H

#include "base/error.h"
#include "cold/cold.h"
#include "cold/object.h"
#include "cold/presence.h"
#include "system/clock.h"
#include "system/thread.h"

enum {
    /* A connection to a cloud service carries less than a fast link, so several are used. Jobs may
     * wait for loads, which therefore have threads of their own. */
    MSY_COLD_JOB_THREADS = 4,
    MSY_COLD_LOAD_THREADS = 4,
    MSY_COLD_SLOTS = 256,
    MSY_COLD_STREAMS = 16,
    MSY_COLD_SEEN_MAX = 256, /* A collision only costs a request. */
    MSY_COLD_WAIT_MS = 100,
    MSY_COLD_LATE_MS = 300000, /* By then, an upload that was cut off has arrived or failed. */
    MSY_COLD_PATH_BYTES = 2048
};

/* The bucket works, but withholds one object, such as an archived one. Other work goes on. */
#define MSY_COLD_E_WITHHELD MESHSYNC_E_REFUSED

/* The kinds of work that fail, and are retried, independently. */
enum msy_cold_work {
    MSY_COLD_SCAN,
    MSY_COLD_UPLOAD,
    MSY_COLD_SWEEP,
    MSY_COLD_LOAD,
    MSY_COLD_WORKS
};
struct msy_cold_failure {
    meshsync_error error; /* OK while it works. */
    uint64_t since_ms, retry_ms, delay_ms;
};

/* Each key of the device finds and decrypts one object that holds the store's key. */
struct msy_cold_keys {
    uint8_t store[MSY_AEAD_KEY_BYTES], data[MSY_AEAD_KEY_BYTES], names[MSY_AEAD_KEY_BYTES];
    uint8_t initial[MSY_AEAD_KEY_BYTES]; /* The store's key if it has none yet. */
    uint32_t wraps_count;                /* The current device key is first. */
    struct msy_cold_wrap {
        uint8_t id[MSY_AEAD_KEY_BYTES], key[MSY_AEAD_KEY_BYTES];
    } wraps[MSY_TIER_SECRETS_MAX];
};

/* An object that a scan must adopt or check. */
struct msy_cold_item {
    uint64_t number, bytes;
};
/* The next bytes to upload. */
struct msy_cold_cursor {
    struct msy_cstore_unsent unsent;
    uint64_t offset;
};

/* An object that is taken to exist. */
struct msy_cold_seen {
    uint64_t number, until_ms;
};
/* A content that a peer wants to hand over. */
struct msy_cold_question {
    struct msy_content_root root;
    uint64_t until_ms; /* The end of the peer's wait, and then of the result's validity. */
    enum { MSY_COLD_UNUSED, MSY_COLD_ASKED, MSY_COLD_LOOKING, MSY_COLD_LOOKED } state;
};

struct msy_cold_space {
    struct msy_cold_space *next;
    struct msy_cold *cold;
    struct msy_cstore *store;
    struct msy_alloc *alloc;
    meshsync_status (*version)(void *user, meshsync_token *version);
    bool (*is_started)(void *user);
    bool (*is_expected)(void *user);
    meshsync_status (*found)(void *user, meshsync_error *error);
    void *user;
    struct msy_buf directory;   /* Zero-terminated. */
    struct msy_cold_keys *keys; /* They change only while the store has no objects. */
    _Atomic bool is_stopped;
    _Atomic bool is_named; /* The file with the names is up to date. */
    uint32_t running;      /* Jobs and loads. */
    struct msy_cold_failure failures[MSY_COLD_WORKS];
    struct msy_cold_state state;
    struct msy_cold_news news;
    struct msy_buf finished, fetches; /* Arrays of struct msy_cold_finished, and of roots. */
    uint64_t resume_at_ms;            /* When waiting reads and hand-overs try again, or 0. */

    /* A scan runs alone, so that its listing agrees with the index. */
    struct msy_buf items; /* struct msy_cold_item. */
    uint32_t scanners;
    meshsync_error skipped;   /* Of a withheld object that the last scan left out, or OK. */
    uint64_t withheld_number; /* The object of state.withheld. */
    bool wants_scan, is_scanning, has_scan_failed, writes_off, is_probing;
    uint64_t scan_at_ms, probe_at_ms;
    uint64_t late_at_ms; /* When to scan for the objects of uploads that were cut off. */

    uint64_t announce_at_ms; /* When to renew the marker, or 0 before the first. */

    struct msy_cold_cursor cursor;
    uint32_t uploads;
    bool wants_upload, is_planning;
    bool is_flushing; /* An object that is not full is uploaded too. */
    bool is_overdue, is_draining;
    uint64_t object_bytes;
    uint64_t offered_bytes, full_at_bytes; /* An object is full at this total. */
    uint64_t unsent_since_ms, offered_at_ms;

    struct msy_cold_seen seen[MSY_COLD_SEEN_MAX];
    struct msy_buf questions; /* struct msy_cold_question. */
    bool wants_vouch, is_vouching;

    bool wants_sweep, wants_purge, is_sweeping;
    uint64_t swept_changes, sweep_at_ms;
    uint64_t purges; /* The requests that the last step has seen, and that a purge may finish. */
};

struct msy_cold_finished {
    struct msy_content_root root;
    meshsync_status status;
};

/* Decrypted blocks in memory. */
struct msy_cold_slot {
    struct msy_cold_space *space; /* NULL if unused. */
    struct msy_cold_blocks blocks;
    enum { MSY_COLD_QUEUED, MSY_COLD_LOADING, MSY_COLD_READY, MSY_COLD_FAILED } state;
    /* The small content for which it was requested, or zeros, and its offset in the object. */
    struct msy_content_root root;
    uint64_t offset;
    bool is_exact;    /* It holds only that content. */
    uint64_t guessed; /* A bit for each block that was charged to the credit, and is unread. */
    uint32_t count;
    uint64_t invalid; /* A bit for each block that is not authentic. */
    uint64_t used_bytes, order;
    uint64_t until_ms; /* It is not evicted before, or if it has failed, not tried again. */
    bool is_ahead;     /* No reader waits for it yet. */
    bool is_withheld;  /* The reason why it has failed. */
    bool is_suspect;   /* Its object is checked instead of being loaded. */
};
/* A large content that is being read. */
struct msy_cold_stream {
    uint64_t id, start, offset, run_bytes, ahead_end;
};
struct msy_cold_nonce {
    uint64_t id;
    uint8_t bytes[MSY_AEAD_NONCE_BYTES];
};

struct msy_cold_discard {
    struct msy_cold_discard *next;
    struct msy_cold_failure failure;
    _Atomic bool is_cancelled;
    bool is_running;
    char path[];
};

struct msy_cold {
    struct msy_alloc *alloc;
    meshsync_cold_tier tier;
    struct msy_cold_presence presence;
    void (*wake)(void *user);
    void *user;
    uint8_t zeros_id[MSY_CONTENT_ID_BYTES]; /* Of the chunks that a run of zeros consists of. */
    _Atomic bool is_stopped;

    pthread_mutex_t lock;
    pthread_cond_t has_job, has_load, has_ended;
    pthread_t threads[MSY_COLD_JOB_THREADS + MSY_COLD_LOAD_THREADS];
    uint32_t threads_count, uploads;
    struct msy_cold_space *spaces;
    struct msy_cold_discard *discards;

    struct msy_cold_slot slots[MSY_COLD_SLOTS];
    struct msy_cold_stream streams[MSY_COLD_STREAMS];
    uint64_t cached_bytes, cache_bytes_max, order;
    uint64_t credit_bytes;         /* What may be loaded on a guess. */
    struct msy_cold_nonce *nonces; /* Of evicted blocks, or NULL. */
    size_t nonces_count;
    /* The buffer of an evicted slot, or NULL. A new one would cost a fault for each page. */
    uint8_t *spare;
    size_t spare_bytes;
    _Atomic uint64_t loads; /* That have ended. */
};

static inline uint64_t msy_cold_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}
static inline uint64_t msy_cold_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}
static inline void msy_cold_lock(struct msy_cold *cold)
{
    (void)pthread_mutex_lock(&cold->lock);
}
static inline void msy_cold_unlock(struct msy_cold *cold)
{
    (void)pthread_mutex_unlock(&cold->lock);
}

/* storage.c. Calls of the storage, without the lock. A failure always has a message. */

meshsync_status msy_cold_put(struct msy_cold_space *space, const char *name, meshsync_bytes bytes,
                             meshsync_error *error);
meshsync_status msy_cold_get(struct msy_cold_space *space, const char *name, uint64_t offset,
                             void *buffer, size_t *len, meshsync_error *error);
/* Downloads up to *len stored bytes, from the first of `blocks`. */
meshsync_status msy_cold_get_blocks(struct msy_cold_space *space,
                                    const struct msy_cold_blocks *blocks, size_t *len,
                                    meshsync_error *error);
/* Returns E_NOT_FOUND if the object is missing, or ends before that byte. */
meshsync_status msy_cold_has_byte(struct msy_cold *cold, const char *name, uint64_t offset,
                                  meshsync_error *error);
meshsync_status msy_cold_remove(struct msy_cold *cold, const char *name, meshsync_error *error);
/* Lets a series of steps go on after the failures of single objects. */
struct msy_cold_setbacks {
    meshsync_error first;
    uint32_t count;
};
/* Records MSY_COLD_E_WITHHELD, and returns OK instead, unless there were very many. */
meshsync_status msy_cold_go_on(struct msy_cold_setbacks *setbacks, meshsync_status status,
                               meshsync_error *error);
/* Returns `status`, or in place of OK the first recorded failure. */
meshsync_status msy_cold_conclude(const struct msy_cold_setbacks *setbacks, meshsync_status status,
                                  meshsync_error *error);
/* Tries the withheld object again, so that its report ends once it is readable or gone. */
void msy_cold_probe_withheld(struct msy_cold_space *space);
/* Appends the deleted objects of which the storage keeps versions, as items. */
meshsync_status msy_cold_list_deleted(struct msy_cold *cold, const uint8_t *name_key,
                                      struct msy_buf *items, meshsync_error *error);
meshsync_status msy_cold_list_names(struct msy_cold *cold, const char *prefix,
                                    meshsync_cold_listed_fn listed, void *user,
                                    meshsync_error *error);
/* Gets the objects that were named with this key, as items that are sorted by number. */
meshsync_status msy_cold_list(struct msy_cold *cold, const uint8_t *name_key, struct msy_buf *items,
                              meshsync_error *error);
/* For the store's reads, which then end once the space is stopped. */
struct msy_cstore_progress msy_cold_progress(struct msy_cold_space *space);

/* The next two need the lock. */

/* Records the outcome of some work, and plans the next attempt after a failure. */
void msy_cold_note(struct msy_cold_space *space, enum msy_cold_work work, meshsync_status status,
                   const meshsync_error *error);
void msy_cold_back_off(struct msy_cold_failure *failure, meshsync_status status,
                       const meshsync_error *error);
void msy_cold_finish(struct msy_cold_space *space, const struct msy_content_root *root,
                     meshsync_status status);

/* The jobs, which run without the lock. */

/* keys.c */
meshsync_status msy_cold_keys_new(struct msy_cold_space *space,
                                  const struct msy_cold_options *options);
/* Settles the store's key. *is_wrapped says whether the storage has it under the current device
 * key, and *is_known whether it has it at all. */
meshsync_status msy_cold_keys_find(struct msy_cold_space *space, bool *is_wrapped, bool *is_known,
                                   meshsync_error *error);
/* Saves the key in the index and, unless it is there, in the storage. */
meshsync_status msy_cold_keys_save(struct msy_cold_space *space, bool is_wrapped,
                                   meshsync_error *error);
/* Returns E_NOT_FOUND if the storage answers, but lacks the key. */
meshsync_status msy_cold_keys_probe(struct msy_cold_space *space, meshsync_error *error);

/* scan.c */
meshsync_status msy_cold_scan(struct msy_cold_space *space, bool writes_off, struct msy_buf *items,
                              meshsync_error *error);
meshsync_status msy_cold_scan_item(struct msy_cold_space *space, const struct msy_cold_item *item,
                                   meshsync_error *error);

/* upload.c. The caller has set is_planning. Returns E_END if there was nothing to upload. */
meshsync_status msy_cold_upload(struct msy_cold_space *space, meshsync_error *error);
/* Moves the good extents of an object to new ones. */
meshsync_status msy_cold_rewrite(struct msy_cold_space *space, uint64_t number,
                                 meshsync_error *error);

/* vouch.c */
void msy_cold_note_seen(struct msy_cold_space *space, uint64_t number);
/* Reads the last byte of an object, and checks all of it if that is missing. */
meshsync_status msy_cold_look_for(struct msy_cold_space *space, uint64_t number,
                                  meshsync_error *error);
/* Needs the lock, and releases it while it works. */
void msy_cold_vouch_job(struct msy_cold_space *space);

/* sweep.c */
meshsync_status msy_cold_sweep(struct msy_cold_space *space, bool purges, meshsync_error *error);
meshsync_status msy_cold_discard_run(struct msy_cold *cold, struct msy_cold_discard *discard,
                                     meshsync_error *error);

/* exact.c. The first two need the lock. */
void msy_cold_exact_learn(struct msy_cold *cold, const struct msy_cold_slot *slot);
/* Returns NULL if it is unknown. */
const struct msy_cold_nonce *msy_cold_exact_nonce(const struct msy_cold *cold, uint64_t number,
                                                  uint64_t block);
/* Returns false after any failure, which a load of the whole blocks then explains. */
bool msy_cold_exact_load(const struct msy_cold_slot *slot);

/* load.c */
void *msy_cold_load_main(void *user);
/* Needs the lock. Frees the slots of an object, or with 0 of all, that are not being loaded. */
void msy_cold_slots_drop(struct msy_cold_space *space, uint64_t number);

#endif
