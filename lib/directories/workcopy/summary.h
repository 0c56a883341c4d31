/* SPDX-License-Identifier: Apache-2.0 */
/* The summary of a storage's log: the versions, their names and their listings, from which a job
 * pulls without the log (docs/internals/summary.md). It is a cache, so no failure to use or write
 * it fails a call. A job relies on it only as far as a pin or the founder vouches for the files. */
#ifndef MSY_WORKCOPY_SUMMARY_H
#define MSY_WORKCOPY_SUMMARY_H

#include "storage/log_summary.h"
#include "workcopy/manifest.h"
#include "workcopy/versions.h"

enum { MSY_WC_CHAPTER_VERSIONS_MAX = 32 }; /* Each has a bit in `users`. */

/* Refers to a part of a listing, or to a chapter. */
struct msy_wc_summary_piece {
    uint8_t id[MSY_PACK_ID_BYTES];
    uint8_t hash[16], bytes[4]; /* Of its plaintext. */
    uint8_t users[4];           /* For a chapter, all its versions. */
};
static inline bool msy_wc_summary_uses(const uint8_t users[4], uint32_t user)
{
    return (msy_get_be32(users) >> user & 1) != 0;
}

/* Says where the version with an id, a tag or an alias is. */
struct msy_wc_summary_name {
    uint8_t key[11];
    uint8_t slot; /* The position in the chapter, and the flags below. */
    uint8_t chapter[4], depth[4];
    uint8_t check[16]; /* The signer vouches for this, but not for the chapters of others. */
};
enum {
    MSY_WC_SUMMARY_BEHIND = 0x40, /* "main" is neither the version nor one of its ancestors. */
    MSY_WC_SUMMARY_OMITTED = 0x80 /* The name exists, but only the log can serve it. */
};

/* The first chapter that names a pack. All from there on are revised when the pack is gone. */
struct msy_wc_summary_pack {
    uint8_t id[MSY_PACK_ID_BYTES], chapter[4];
};

/* The heads of one path. Unless the space is a project, it has one path, with the collection "". */
struct msy_wc_summary_path {
    char collection[MSY_WC_COLLECTION_BYTES];
    struct msy_wc_heads heads;
};

/* A root. Its arrays are in the body, of which a job must load each item that it reads. */
struct msy_wc_summary {
    uint64_t erasures, access; /* See struct msy_summary_basis. */
    uint64_t extents;          /* The size of the indexes. */
    uint64_t objects_sum;      /* The fingerprint of the objects that the writer left. */
    uint32_t objects_count, packs_count, names_count, chapters_count;
    bool is_project;
    meshsync_bytes paths;      /* They are encoded, and borrowed from the head. */
    struct msy_wc_heads heads; /* Of the path whose version a job has read. */
    char name[NAME_MAX + 1],
        url[MESHSYNC_STORAGE_URL_BYTES_MAX]; /* Of the space and the storage. */
    const struct msy_wc_summary_pack *packs;
    const struct msy_wc_summary_name *names; /* Sorted. */
    const struct msy_wc_summary_piece *chapters;
};

/* Versions of about the same time. Its pointers are into its encoding. */
struct msy_wc_chapter {
    uint32_t count, pieces_count, catalogs_count;
    meshsync_bytes versions[MSY_WC_CHAPTER_VERSIONS_MAX];
    const struct msy_wc_summary_piece *pieces;
    const struct msy_summary_catalog *catalogs;
    meshsync_bytes places;
};

/* ---- summary_format.c. Decoders return E_PROTOCOL for malformed bytes. ---- */

/* Appends the head of a root. */
meshsync_status msy_wc_summary_encode(const struct msy_wc_summary *summary, struct msy_buf *out);
/* Does not read the body. */
meshsync_status msy_wc_summary_decode(meshsync_bytes head, meshsync_bytes body,
                                      struct msy_wc_summary *summary);
meshsync_status msy_wc_summary_path_encode(const struct msy_wc_summary_path *path,
                                           struct msy_buf *out);
/* Takes the next path from a cursor over summary->paths. Returns false after the last. */
bool msy_wc_summary_path_next(const struct msy_wc_summary *summary, struct msy_cursor *in,
                              struct msy_wc_summary_path *path);
/* Sets the key, and zeroes the rest. */
struct msy_wc_summary_name msy_wc_summary_name_of(const char *name);
void msy_wc_summary_check_of(const struct msy_wc_ref *version, uint8_t check[16]);
meshsync_status msy_wc_chapter_decode(meshsync_bytes bytes, struct msy_wc_chapter *chapter);
meshsync_status msy_wc_summary_version_encode(const struct msy_wc_version *version,
                                              struct msy_buf *out);
meshsync_status msy_wc_summary_version_decode(meshsync_bytes bytes, struct msy_wc_version *version);
meshsync_status msy_wc_summary_entry_encode(const struct msy_wc_entry *entry, struct msy_buf *out);
/* Adds the entries of a piece to an unfinished listing. */
meshsync_status msy_wc_summary_entries_decode(struct msy_wc_call *call, meshsync_bytes piece,
                                              struct msy_wc_listing *listing);

/* ---- summary_paths.c. The call must have no collection, and `version` is scratch. ---- */

/* Appends a struct msy_wc_summary_path for each path of the space. */
meshsync_status msy_wc_summary_paths_list(struct msy_wc_call *call, struct msy_buf *paths);
/* True if a stored name is the "main" of one of these paths. */
bool msy_wc_summary_is_main(const struct msy_buf *paths, const char *stored);
/* Finds out whether a summary would spare the jobs of one of these paths enough of the log. */
meshsync_status msy_wc_summary_is_due(struct msy_wc_call *call, const struct msy_buf *paths,
                                      uint64_t log_bytes, struct msy_wc_version *version,
                                      bool *is_due);
/* Returns E_STORE_CORRUPT if this node lacks the record of one of a summary's heads. */
meshsync_status msy_wc_summary_check_heads(struct msy_wc_call *call,
                                           const struct msy_wc_summary *summary,
                                           struct msy_wc_version *version);

/* ---- summary_write.c. It covers all paths of the space, whichever the call has selected. ---- */

/* Brings the summary up to date after a write. `pushed` is a version that it must have, or NULL.
 * With `adds_all`, it must have all versions, however long that takes. */
meshsync_status msy_wc_summary_write(struct msy_wc_call *call, struct msy_packs *packs,
                                     const char *pushed, bool adds_all);
/* The same for call->storage. A failure is only a note, unless the call was cancelled. */
meshsync_status msy_wc_summary_renew(struct msy_wc_call *call, const char *pushed, bool adds_all);
/* After a read, returns E_STORE_CORRUPT if the summary has a version that the log has lost. */
meshsync_status msy_wc_summary_check_log(struct msy_wc_call *call, struct msy_packs *packs);

/* ---- summary_read.c ---- */

/* Downloads a chapter into `bytes`, and checks it against its hash. */
meshsync_status msy_wc_chapter_get(struct msy_summary_objects *objects,
                                   const struct msy_wc_summary_piece *piece, struct msy_buf *bytes,
                                   struct msy_wc_chapter *chapter);

/* The summary as a job sees it. Zero it first, and always call msy_wc_summarized_fini(). */
struct msy_wc_summarized {
    struct msy_storage *session;
    struct msy_packs *packs; /* They read the version's contents. */
    struct msy_summary_objects *objects;
    struct msy_summary_root root;
    struct msy_wc_summary summary;
    struct msy_wc_manifest manifest;
    bool is_vouched; /* The founder has signed it, so it is as good as the log without a pin. */

    /* Set by msy_wc_summarized_read(). */
    struct msy_wc_version version;
    struct msy_wc_listing files;
    bool is_behind;
};

/* Opens the summary of the storage at `url`, or of that of the key for NULL. This and the next
 * function return E_END if only the log can tell, and another failure only if the log would meet it
 * too. */
meshsync_status msy_wc_summarized_open(struct msy_wc_call *call, const char *url,
                                       struct msy_wc_summarized *found);
/* Reads the version of call->collection with a name, or the pinned one for NULL. A base must be in
 * the summary as well, which shows that it is neither pruned nor partly erased. */
meshsync_status msy_wc_summarized_read(struct msy_wc_call *call, const char *at,
                                       struct msy_wc_summarized *found);
void msy_wc_summarized_fini(struct msy_wc_summarized *found);

#endif
