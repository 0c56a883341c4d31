/* SPDX-License-Identifier: Apache-2.0 */
/* The objects of a summary, which spares a job the log (docs/internals/summary.md). Its root is
 * valid for one state of the log, and names its pieces. lib/directories/workcopy fills both. */
#ifndef MSY_STORAGE_LOG_SUMMARY_H
#define MSY_STORAGE_LOG_SUMMARY_H

#include "storage/pack_map.h"

/* A root is listed with the log, so that one request shows whether it is current. */
#define MSY_SUMMARY_ROOTS "log/sum-"
#define MSY_SUMMARY_PIECES "summary/"
enum { MSY_SUMMARY_OBJECT_BYTES_MAX = 16 << 20 }; /* Ten times the largest that a writer makes. */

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
                                struct msy_buf *plain);
/* Starts the upload of a new object as one of packs->requests. A root is for objects->log. */
meshsync_status msy_summary_put(struct msy_summary_objects *objects, struct msy_pack_table *table,
                                meshsync_bytes plain, uint32_t *number);
/* Deletes the chosen objects. Roots go last, so that a visit still finds what is left. */
meshsync_status msy_summary_delete_chosen(struct msy_summary_objects *objects);

/* What a writer must know of the log that its session has read. */
struct msy_summary_basis {
    uint64_t log, log_bytes, erasures;
    uint64_t access;   /* The fingerprint of the members and their rights. */
    bool has_excluded; /* Another `access` may then mean that a version has other files. */
    bool has_roots;
};
/* Returns E_END if this session must not write a summary. */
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
};
extern const struct msy_summary_hooks msy_summary_hooks; /* Defined by lib/directories/workcopy. */

/* ---- Locations, which spare a job the indexes ---- */

/* Says where an extent is. memcmp() gives an order that is the same in all sessions. */
struct msy_summary_place {
    uint8_t pack[MSY_PACK_ID_BYTES], entry[2];
    uint8_t extent[4]; /* Its number in the map. */
};
/* Appends the places from which a job should read a content. */
meshsync_status msy_summary_find_places(struct msy_packs *packs,
                                        const struct msy_content_root *root,
                                        struct msy_buf *places);
/* Appends a place to a piece. `previous` is the one before it in that piece, or NULL. */
meshsync_status msy_summary_place_encode(const struct msy_packs *packs,
                                         const struct msy_summary_place *place,
                                         const struct msy_summary_place *previous,
                                         struct msy_buf *piece);
/* Adds the places of a piece to a map, which then suits only a reader of their contents. Returns
 * E_STORE_CORRUPT for a malformed piece. */
meshsync_status msy_summary_places_learn(struct msy_packs *packs, meshsync_bytes piece);

#endif
