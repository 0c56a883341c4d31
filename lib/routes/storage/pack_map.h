/* SPDX-License-Identifier: Apache-2.0 */
/* The state that the parts of storage/packs.h share: which pack has which bytes. pack_map.c
 * explains the map and its size. */
#ifndef MSY_STORAGE_PACK_MAP_H
#define MSY_STORAGE_PACK_MAP_H

#include "files/api_call.h"
#include "files/pack_hooks.h"
#include "storage/pack_jobs.h"

/* Maximum number of packs, and of indexes, in a storage. That is about 60 TiB of files. */
#define MSY_PACKS_OBJECTS_MAX (1u << 22)
/* Maximum number of files and parts of files in a storage. Their map then takes about 6 GB. */
#define MSY_PACKS_EXTENTS_MAX (1u << 26)

enum { MSY_PACKS_BUCKETS = 4096, MSY_PACKS_CATALOGS = 512 };

/* A pack or an index. Objects and extents have numbers from 1 on, which never change. */
struct msy_pack {
    uint8_t id[MSY_PACK_ID_BYTES];
    uint64_t created_ms;
    /* The number of erasures that are known to concern none of its files, or 0. A search for erased
     * data skips the pack while no further erasure is known. */
    uint64_t erasures;
    uint32_t next; /* The next object in its hash chain, or 0. */
    uint32_t bytes, data_bytes;
    /* The consecutive extents of a pack. For an index, `count` is the number of its records. */
    uint32_t first, count;
    uint32_t index;     /* The index that describes a pack, or 0. */
    uint32_t described; /* For an index, the number of listed packs that rely on it. */
    bool is_listed;     /* The last listing had it, or this session has uploaded it since. */
    bool is_retired;    /* A marker announces its deletion. */
    bool is_known;      /* Its catalog, or an index's records, are in the map. */
    bool is_pending;    /* Its upload has not ended. */
    bool is_chosen;     /* The current prune or merge of indexes will delete it. */

    bool is_archived : 1; /* Its storage class allows no direct reads. */
    bool is_reported : 1; /* The storage has a report of its damage. See pack_damage.h. */
    bool has_failed : 1;  /* A read of this session has found it damaged or archived. */
};
/* Writers treat the contents of an unsound pack as missing, and readers try it last. */
static inline bool msy_pack_is_sound(const struct msy_pack *pack)
{
    return !pack->is_archived && !pack->is_reported && !pack->has_failed;
}
struct msy_pack_table {
    const char *prefix;
    struct msy_pack *items;
    uint32_t end, cap;
    uint32_t buckets[MSY_PACKS_BUCKETS];
};

struct msy_pack_extent {
    struct msy_content_root root;
    struct msy_cstore_range range;
    uint32_t pack, next;
    uint32_t offset; /* For a hole, where the data continues. For a link, its index in `links`. */
    uint16_t entry;  /* Its position in the pack's catalog. */
    bool is_hole : 1;
    bool is_link : 1; /* It has no bytes, but names a patch that yields the whole content. */
    bool is_bad : 1;  /* It has failed in the current read. */
    /* Set by a prune. All extents of a content in use are referenced, but of several that hold the
     * same range, only one is needed. */
    bool is_referenced : 1, is_needed : 1;
    /* Set by a prune on links: the target stays, and it will get a whole copy (pack_bases.h). */
    bool is_kept : 1, is_origin : 1;
};

/* A part of a content, with the extent that has it, or 0 for a gap. */
struct msy_pack_part {
    struct msy_cstore_range range;
    uint32_t extent;
    bool is_retired;
};

/* Finds the contents on this machine from which patches can start. Their bytes are not trusted. */
struct msy_pack_lender {
    /* Returns the absolute path of a file, which lasts until the next call, or NULL. */
    const char *(*find)(void *user, const struct msy_content_root *root);
    void *user;
};

struct msy_packs {
    struct msy_storage *storage;
    struct msy_alloc *alloc;
    meshsync_error *error, unread_error; /* The second stands in for NULL. */
    struct msy_content_call call;        /* Reports to the session's caller. */
    struct msy_cstore_progress progress; /* If set, it reports instead of `call`. */
    uint64_t reported_bytes;             /* The progress that either one reports. */

    struct msy_pack_table packs, indexes;
    struct msy_pack_extent *extents;
    uint32_t extents_end, extents_cap;
    struct msy_pack_link *links;
    uint32_t links_count, links_cap;
    bool has_links;                /* Also set by the record of a pack that has vanished. */
    struct msy_pack_lender lender; /* Optional. */
    struct msy_pack_chain *chain;  /* The one that was read last, or NULL. See pack_chain.h. */
    void (*free_chain)(struct msy_pack_chain *chain);
    uint32_t *buckets, buckets_count;
    uint64_t multiplier;       /* Random, so that crafted ids do not share a bucket. */
    bool has_news;             /* The last refresh has found a new pack or a marker. */
    meshsync_error unreadable; /* Why the last refresh could not read a pack. */
    struct msy_buf candidates;
    /* The struct msy_content_root that indexes have described in packs which no listing has. A
     * merge leaves those too, so they show a loss only if no other pack has them. */
    struct msy_buf vanished;
    bool has_unknown_loss; /* That list is incomplete. */

    /* Points to a directory for pack_cache.h, or to -1 while there is none. May be NULL. */
    const int *cache_fd;
    struct msy_pack_jobs requests, uploads;
    struct msy_pack_catalog {
        pthread_mutex_t lock; /* Held by the job that loads or copies it. */
        uint32_t pack;
        struct msy_buf bytes;
    } catalogs[MSY_PACKS_CATALOGS];

    struct msy_pack_job *filling; /* The next upload, or NULL. */
    meshsync_status failed;       /* Of an upload. Nothing can be flushed afterwards. */
    uint64_t uploaded_bytes, indexed_bytes;
    uint64_t erasures;   /* The session's number before any file was chosen. */
    uint64_t sent;       /* The fingerprint of the contents before the envelope. */
    uint64_t idle_names; /* The fingerprint of the packs, if this visit found them unchanged. */
    bool is_pruning, must_confirm;
    bool trusts_store; /* What is being sent from the node's store is known not to be erased. */
};

/* Makes no request. All later calls describe their failures in `error`, which may be NULL. */
meshsync_status msy_packs_new(struct msy_storage *storage, struct msy_packs **packs,
                              meshsync_error *error);
/* Waits for running requests, and discards what was not flushed. Accepts NULL. */
void msy_packs_free(struct msy_packs *packs);

/* Which packs count: all that exist now, the sound ones among them, or the sound ones that are
 * unretired or await the flush. */
enum msy_pack_standard { MSY_PACK_LISTED, MSY_PACK_READABLE, MSY_PACK_LASTING };
bool msy_pack_meets(const struct msy_pack *pack, enum msy_pack_standard standard);
/* True if a content is inline, or such packs have all its plain bytes. */
bool msy_packs_cover_all(struct msy_packs *packs, const struct msy_content_root *root,
                         enum msy_pack_standard standard);
meshsync_status msy_packs_tick(void *user);
/* Returns 0 for an unknown id. */
uint32_t msy_packs_find(const struct msy_pack_table *table, const uint8_t *id);
/* Finds or adds an object. The others may move. */
meshsync_status msy_packs_enter(struct msy_packs *packs, struct msy_pack_table *table,
                                const uint8_t *id, uint32_t *number);
/* Adds an object with a new name under the write key. */
meshsync_status msy_packs_create(struct msy_packs *packs, struct msy_pack_table *table,
                                 uint32_t *number);
/* Returns NULL if the session lacks the object's key. */
const struct msy_storage_key *msy_packs_key(const struct msy_packs *packs,
                                            const struct msy_pack *pack);
/* Points a job at an object. */
void msy_packs_aim(const struct msy_packs *packs, const struct msy_pack_table *table,
                   uint32_t number, struct msy_pack_job *job);
/* The extents of a pack must be added in a row. */
meshsync_status msy_packs_add_extent(struct msy_packs *packs, uint32_t number,
                                     const struct msy_cstore_extent *extent);
meshsync_status msy_packs_add_link(struct msy_packs *packs, uint32_t number,
                                   const struct msy_pack_link *link);
/* Replaces the extents of a pack with those of a catalog from msy_pack_catalog_decode(). */
meshsync_status msy_packs_add_catalog(struct msy_packs *packs, uint32_t number,
                                      const struct msy_cstore_catalog *catalog);
/* Returns an extent that is no link as an entry of a catalog, without list nodes. */
struct msy_cstore_entry msy_packs_entry(const struct msy_pack_extent *extent);
/* Returns the next extent of a content, or 0. Start with 0. */
uint32_t msy_packs_next_extent(const struct msy_packs *packs, const struct msy_content_root *root,
                               uint32_t after);
/* Divides a range of a content's plain bytes into consecutive parts, and stores them in `parts` as
 * struct msy_pack_part. A reader needs bytes that exist now, so it gets listed packs, even retired
 * ones, and unsound ones if the others leave a gap. A writer needs bytes that will last, so it gets
 * sound, unretired packs, even those still being uploaded. */
meshsync_status msy_packs_cover(struct msy_packs *packs, const struct msy_content_root *root,
                                struct msy_cstore_range range, bool is_reader,
                                struct msy_buf *parts);
/* Returns the status of a job, and describes its failure in `error`. */
meshsync_status msy_packs_explain(const struct msy_packs *packs, const struct msy_pack_job *job,
                                  meshsync_error *error);
/* True if a failure concerns more than one object. */
bool msy_packs_is_outage(meshsync_status status);

/* Starts the upload of the pack that is being filled, if any. */
meshsync_status msy_packs_submit(struct msy_packs *packs);
/* Waits until all added contents are durable. */
meshsync_status msy_packs_drain(struct msy_packs *packs);

/* True if no added content still waits for its upload. */
static inline bool msy_packs_are_flushed(const struct msy_packs *packs)
{
    return packs->filling == NULL && packs->uploads.started == packs->uploads.ended;
}

#endif
