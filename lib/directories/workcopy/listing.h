/* SPDX-License-Identifier: Apache-2.0 */
/* A list of files in strcmp() order of their paths. A long listing is a mapped temporary file, and
 * takes 8 bytes of heap per entry. Zero a listing before its first use. */
#ifndef MSY_WORKCOPY_LISTING_H
#define MSY_WORKCOPY_LISTING_H

#include "wire/value_content.h"
#include "workcopy/call.h"

#define MSY_WC_LISTING_PREFIX "listing-"
enum { MSY_WC_SUMMARY_BYTES = 42 };

/* Its pointers live as long as its listing. */
struct msy_wc_entry {
    const char *path;
    enum msy_content_kind kind; /* FILE, SYMLINK, or DIRECTORY if that has no other entries. */
    bool is_executable;
    struct msy_content_root root; /* The id is set for inline contents too. */
    /* The bytes of an inline content, and the target of any scanned link. The entries of a scan
     * may lack root.levels and a file's data, and those of a loaded listing always do. */
    meshsync_bytes data;
    uint64_t stamp; /* In a scan: msy_wc_stamp() of the file. */
};

struct msy_wc_listing {
    uint32_t count;
    uint64_t bytes; /* The total length of the contents. */
    bool is_file;   /* The path is a single file, which is the only entry. */

    struct msy_buf buffer;
    union msy_wc_slot {
        size_t offset; /* Until the listing is finished. */
        const char *path;
    } * slots;
    uint32_t slots_cap;
    bool has_tried_spill;
    int spill_fd;
    size_t spilled_bytes;
    void *map;
};

/* Add entries in any order, and then finish the listing, which makes it readable. */
meshsync_status msy_wc_listing_add(struct msy_wc_call *call, struct msy_wc_listing *listing,
                                   const struct msy_wc_entry *entry);
meshsync_status msy_wc_listing_finish(struct msy_wc_call *call, struct msy_wc_listing *listing);
/* Leaves an empty listing. */
void msy_wc_listing_fini(struct msy_wc_listing *listing);

void msy_wc_listing_at(const struct msy_wc_listing *listing, uint32_t index,
                       struct msy_wc_entry *entry);
/* `entry` may be NULL. */
bool msy_wc_listing_find(const struct msy_wc_listing *listing, const char *path,
                         struct msy_wc_entry *entry);
bool msy_wc_listing_has_below(const struct msy_wc_listing *listing, const char *directory);
/* The same for an entry of the listing, and faster. */
bool msy_wc_listing_is_parent(const struct msy_wc_listing *listing, uint32_t index);
/* Encodes the kind, the executable bit, the length and the content id. */
void msy_wc_entry_summary(const struct msy_wc_entry *entry, uint8_t out[MSY_WC_SUMMARY_BYTES]);
/* Covers `is_file`, and each path, kind, executable bit, length and content id. */
void msy_wc_listing_hash(const struct msy_wc_listing *listing, uint8_t hash[MESHSYNC_DIGEST_BYTES]);
/* Compares what the hash covers, except the path. Either entry may be NULL. */
bool msy_wc_entry_equal(const struct msy_wc_entry *a, const struct msy_wc_entry *b);
/* Sets the root and the data for at most MSY_CHUNK_BYTES_MIN bytes. */
void msy_wc_entry_set_data(struct msy_wc_entry *entry, meshsync_bytes data);
/* Fills in the reference under which a version stores an entry. */
void msy_wc_entry_reference(const struct msy_wc_entry *entry, struct msy_reference *reference);

/* Steps through several listings at once. Set `listings`, and zero the rest. */
enum { MSY_WC_JOIN_MAX = 5 };
struct msy_wc_join {
    const struct msy_wc_listing *listings[MSY_WC_JOIN_MAX]; /* Any may be NULL. */
    const char *path;
    const struct msy_wc_entry *at[MSY_WC_JOIN_MAX]; /* NULL where a listing lacks the path. */
    struct msy_wc_entry entries[MSY_WC_JOIN_MAX];
    uint32_t next[MSY_WC_JOIN_MAX];
};
bool msy_wc_join_next(struct msy_wc_join *join);

/* ---- listing_file.c: the copies in .meshwork/NAME, which outlive prunes and nodes ---- */

/* Stores a listing durably under the listing hash of its version. It may lack erased files. */
meshsync_status msy_wc_listing_save(struct msy_wc_call *call, const struct msy_wc_listing *listing,
                                    const uint8_t hash[MESHSYNC_DIGEST_BYTES]);
/* Deletes the listings that the saved record does not name. */
void msy_wc_listing_sweep(struct msy_wc_call *call);
/* Gets the saved listing of a version, or else that in call->space. An empty name has no files. */
meshsync_status msy_wc_listing_load(struct msy_wc_call *call, const struct msy_wc_ref *version,
                                    struct msy_wc_listing *listing);
/* These use any file name. */
meshsync_status msy_wc_listing_write_file(struct msy_wc_call *call, const char *name,
                                          const struct msy_wc_listing *listing);
meshsync_status msy_wc_listing_read_file(struct msy_wc_call *call, const char *name,
                                         struct msy_wc_listing *listing);
meshsync_status msy_wc_listing_parse(struct msy_wc_call *call, meshsync_bytes bytes,
                                     struct msy_wc_listing *listing);

/* ---- listing_read.c ---- */

/* True for a relative path without a component ".", "..", ".git", ".meshwork" or ".meshsync". */
bool msy_wc_path_is_allowed(const char *path);
/* Returns false if a key and its value are not a file with an allowed path. */
bool msy_wc_entry_decode(meshsync_bytes key, const meshsync_value *value, char path[PATH_MAX],
                         struct msy_wc_entry *entry);
/* Calls a function for each key of a collection at a tag or token, or now if `at` is NULL. */
typedef meshsync_status (*msy_wc_value_fn)(void *user, meshsync_bytes key,
                                           const meshsync_entry *found);
meshsync_status msy_wc_each_value(struct msy_wc_call *call, const char *collection, const char *at,
                                  msy_wc_value_fn visit, void *user);
/* Returns E_PROTOCOL for a path that occurs twice, or lies below a file or link. */
meshsync_status msy_wc_listing_check(struct msy_wc_call *call,
                                     const struct msy_wc_listing *listing);
/* Reads the files at a tag or token. Set listing->is_file first. Returns E_PROTOCOL for a path that
 * is not allowed or lies below a file or link. The caller checks the hash and the links. */
meshsync_status msy_wc_listing_read(struct msy_wc_call *call, const char *collection,
                                    const char *at, struct msy_wc_listing *listing);

#endif
