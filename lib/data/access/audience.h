/* SPDX-License-Identifier: Apache-2.0 */
/* Lists who may get the keys of a space's storage (docs/reference/behaviour/security.md, "An
 * untrusted bucket or directory"). The result never affects which changes are authorized. */
#ifndef MSY_ACCESS_AUDIENCE_H
#define MSY_ACCESS_AUDIENCE_H

#include "access/permissions_cache.h"

/* A device or an unlimited ticket. */
struct msy_party {
    uint8_t key[32];
    uint8_t sponsor[32]; /* The device that issued the ticket or admitted this one, or zeros. */
    uint64_t expires_ms; /* Of a guest's ticket, if nothing else has closed it; or 0. */
    bool is_ticket, is_read_key;
    bool may_write;      /* Values or tags. */
    bool is_excluded;    /* A former member or a closed ticket. */
    bool is_guest;       /* Only an unlimited ticket has admitted it. */
    bool is_late;        /* A guest that may have joined after its ticket closed. */
    bool has_ticket_key; /* A device whose key is also that of a ticket. */
    bool is_confirmed;   /* Left for the caller. */
};

struct msy_audience {
    struct msy_buf parties; /* Sorted by key. */
    uint8_t exclusions[32]; /* Equal on nodes that exclude the same parties for the same reasons. */
    uint64_t expired_ms;    /* The last expiry time that has passed, or 0. */
    /* Somebody has the discovery secret, but gets no new keys: an excluded party, or a ticket that
     * is no party because it has limited uses or the space has a label. */
    bool has_outsider;
};

/* `perms` comes from `cache`, and may be NULL. Tickets that expire up to `now_ms` are closed,
 * and so are suspended ones. */
meshsync_status msy_audience_list(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                  uint32_t space, struct msy_perms *perms, uint64_t now_ms,
                                  struct msy_audience *audience);
/* Returns NULL for a stranger. */
struct msy_party *msy_audience_find(const struct msy_audience *audience, const uint8_t key[32]);

#endif
