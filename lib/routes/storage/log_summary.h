/* SPDX-License-Identifier: Apache-2.0 */
/* The objects of a summary, which spares a job the log (docs/internals/summary.md). Its root is
 * valid for one state of the log, and names its pieces. lib/directories/workcopy fills both. */
#ifndef MSY_STORAGE_LOG_SUMMARY_H
#define MSY_STORAGE_LOG_SUMMARY_H

#include "storage/pack_map.h"

/* A root is listed with the log, so that one request shows whether it is current. */
#define MSY_SUMMARY_ROOTS "log/sum-"
#define MSY_SUMMARY_PIECES "summary/"
enum { MSY_SUMMARY_OBJECT_BYTES_MAX = 16 << 20 }; /* A root for 800,000 versions. */

struct msy_summary_objects {
    struct msy_packs *packs; /* Borrowed. It has the session, the requests and the error. */
    struct msy_pack_table roots, pieces;
    uint64_t log;     /* The fingerprint of the envelopes beside the listed roots. */
    uint32_t current; /* A root for that fingerprint, or 0. */
};

/* Makes no request. */
meshsync_status msy_summary_open(struct msy_packs *packs, struct msy_summary_objects **objects);
/* Accepts NULL. */
void msy_summary_close(struct msy_summary_objects *objects);
/* Lists `roots` or `pieces`. */
meshsync_status msy_summary_list(struct msy_summary_objects *objects, struct msy_pack_table *table);
/* Returns E_STORE_CORRUPT for a damaged object, and E_REFUSED if the session lacks its key. */
meshsync_status msy_summary_get(struct msy_summary_objects *objects,
                                const struct msy_pack_table *table, uint32_t number,
                                struct msy_cstore_range range, struct msy_buf *plain);
/* Names a new object. A root is for objects->log. */
meshsync_status msy_summary_create(struct msy_summary_objects *objects,
                                   struct msy_pack_table *table, uint32_t *number);
/* Starts its upload as one of packs->requests. */
meshsync_status msy_summary_put(struct msy_summary_objects *objects, struct msy_pack_table *table,
                                uint32_t number, meshsync_bytes plain);
/* Deletes the chosen objects. Roots go last, so that a visit still finds what is left. */
meshsync_status msy_summary_delete_chosen(struct msy_summary_objects *objects);

/* What a writer must know of the log that its session has read. */
struct msy_summary_basis {
    uint64_t log, log_bytes, erasures;
    uint64_t access;   /* The fingerprint of the members and their rights. */
    bool has_excluded; /* Another `access` may then mean that a version has other files. */
    bool has_roots;
};
/* Returns E_END if this session must not write a summary. After a read, it still sets `basis`. */
meshsync_status msy_summary_basis(struct msy_storage *storage, struct msy_summary_basis *basis,
                                  meshsync_error *error);
/* Gives a session that has not read the log the keys that this node can open. Without the log,
 * their origin is unknown, so they must only be used to read. */
meshsync_status msy_summary_read_keys(struct msy_storage *storage, meshsync_error *error);

/* Deletes all summaries, also in a bucket's hidden versions. */
meshsync_status msy_summary_erase(struct msy_packs *packs);
/* Reads all their objects, and returns E_STORE_CORRUPT if one is damaged. */
meshsync_status msy_summary_verify(struct msy_storage *storage, meshsync_error *error);

struct msy_summary_hooks {
    /* Brings the summary of a pushed path up to date after a write. */
    meshsync_status (*renew)(struct msy_packs *packs);
    /* After a read, returns E_STORE_CORRUPT if the summary has a version that the log has lost. */
    meshsync_status (*check_log)(struct msy_packs *packs);
};
extern const struct msy_summary_hooks msy_summary_hooks; /* Defined by lib/directories/workcopy. */

/* ---- log_summary_root.c: a signed head, and a body of which a job reads only parts ---- */

struct msy_summary_frame {
    meshsync_bytes body, hashes, head, proofs;
    const uint8_t *signature, *signer;
};
/* Reads only the last 8 bytes. Returns false if they do not fit the length. */
bool msy_summary_frame_decode(meshsync_bytes root, struct msy_summary_frame *frame);

/* Zero it before its first use. */
struct msy_summary_root {
    struct msy_summary_objects *objects;
    uint32_t number;
    struct msy_summary_frame frame; /* A part of its body is valid once it has been loaded. */
    bool proves_keys; /* Its writer had all the session's keys, as no revoked device has. */
    size_t tail;      /* All bytes from here on are downloaded. */
    struct msy_buf bytes, loaded, scratch; /* `loaded` has a byte for each block of the body. */
};
/* Reads the head and checks its signature, but not the signer's rights. `is_whole` also loads the
 * body. Returns E_STORE_CORRUPT for a damaged or forged root. Always call the fini function. */
meshsync_status msy_summary_root_open(struct msy_summary_objects *objects, uint32_t number,
                                      bool is_whole, struct msy_summary_root *root);
/* Downloads and verifies a part of frame.body, unless that is done. */
meshsync_status msy_summary_root_load(struct msy_summary_root *root, const void *part, size_t len);
/* Returns E_REFUSED unless the signer may write summaries. The session must have read the log. */
meshsync_status msy_summary_root_check_signer(const struct msy_summary_root *root);
void msy_summary_root_fini(struct msy_summary_root *root);
/* Completes a body to a new root, and uploads that. */
meshsync_status msy_summary_root_put(struct msy_summary_objects *objects, struct msy_buf *body,
                                     meshsync_bytes head);

/* ---- Locations, which spare a job the indexes ---- */

/* Says where an extent is. memcmp() gives an order that is the same in all sessions. */
struct msy_summary_place {
    uint8_t pack[MSY_PACK_ID_BYTES], entry[2];
    uint8_t extent[4]; /* Its number in the map. */
};
/* A pack whose catalog a job reads, because its version needs many of the extents. */
struct msy_summary_catalog {
    uint8_t pack[MSY_PACK_ID_BYTES], bytes[4], data_bytes[4];
    uint8_t users[4]; /* A bit for each version of a chapter. */
};
/* Appends the places from which a job should read a range of a content. */
meshsync_status msy_summary_places_find(struct msy_packs *packs,
                                        const struct msy_content_root *root,
                                        struct msy_cstore_range range, struct msy_buf *places);
/* Sorts places, and drops the repeated ones. */
void msy_summary_places_sort(struct msy_buf *places);
/* Replaces those of a version's sorted places for which it appends a catalog, without users. */
meshsync_status msy_summary_places_thin(const struct msy_packs *packs, struct msy_buf *places,
                                        struct msy_buf *catalogs);
meshsync_status msy_summary_places_encode(const struct msy_packs *packs,
                                          const struct msy_buf *places, struct msy_buf *out);
/* The next two return E_STORE_CORRUPT for malformed bytes. This one appends the present places of
 * the same extents, which a merge or a prune may have moved. */
meshsync_status msy_summary_places_follow(struct msy_packs *packs, meshsync_bytes encoded,
                                          struct msy_buf *places);
/* Adds places to a map, which then suits only a reader of their contents. */
meshsync_status msy_summary_places_learn(struct msy_packs *packs, meshsync_bytes encoded);
/* Starts to add a pack's extents to that map, as one of packs->requests. */
meshsync_status msy_summary_catalog_learn(struct msy_packs *packs,
                                          const struct msy_summary_catalog *catalog);

#endif
