/* SPDX-License-Identifier: Apache-2.0 */
/* Answers which changes a slot or a certificate covers and seals. */
#include "log/pins.h"

/* ---- Forks ---- */

static bool pins_same_change(const struct msy_tip *a, const struct msy_tip *b)
{
    return a->seq == b->seq && memcmp(a->hash, b->hash, MSY_TIP_PREFIX_BYTES) == 0;
}

/* Gets the fork line that a change is on. Its seq is 0 if the change precedes every fork of its
 * actor, or is unknown. */
static meshsync_status pins_fork_line(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_tip *tip, struct msy_fork_line *line)
{
    struct msy_tip chain = *tip;
    *line = (struct msy_fork_line){0};
    const meshsync_status status =
        tip->seq == 0 ? MESHSYNC_OK : msy_history_resolve_tip(txn, space, &chain);
    return status != MESHSYNC_OK || msy_actor_equal(&chain.actor, &tip->actor)
               ? status
               : msy_history_fork_line(txn, space, &chain.actor, line);
}

meshsync_status msy_pins_common_ancestor(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_tip *tip, const struct msy_tip *other)
{
    struct msy_tip ends[2] = {*tip, *other};
    const struct msy_tip earlier = other->seq < tip->seq ? *other : *tip;
    for (bool first = true; msy_store_forked(txn); first = false) {
        struct msy_fork_line lines[2];
        meshsync_status status = pins_fork_line(txn, space, &ends[0], &lines[0]);
        if (status == MESHSYNC_OK) {
            status = pins_fork_line(txn, space, &ends[1], &lines[1]);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        const int later = lines[1].seq > lines[0].seq ? 1 : 0;
        if (lines[0].seq == lines[1].seq &&
            memcmp(lines[0].hash, lines[1].hash, sizeof lines[0].hash) == 0) {
            break;
        }
        if (first && lines[1 - later].seq == 0 && ends[1 - later].seq >= lines[later].seq) {
            break; /* That change is beyond the fork but on no fork line, so it is unknown. */
        }
        ends[later].seq = lines[later].seq - 1;
        memcpy(ends[later].hash, lines[later].before, sizeof lines[later].before);
    }
    *tip = ends[ends[1].seq < ends[0].seq ? 1 : 0];
    *tip = tip->seq == earlier.seq ? earlier : *tip;
    return MESHSYNC_OK;
}

/* Sets *leads if `tip` is `last`, a change of the same actor, or precedes it. */
static meshsync_status pins_leads(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_tip *tip, const struct msy_tip *last,
                                  bool *leads)
{
    struct msy_tip common = *tip;
    *leads = tip->seq <= last->seq;
    if (!*leads || msy_get_be64(tip->hash) == 0) {
        return MESHSYNC_OK;
    }
    if (tip->seq == last->seq) {
        *leads = pins_same_change(tip, last);
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_pins_common_ancestor(txn, space, &common, last);
    *leads = status == MESHSYNC_OK && common.seq == tip->seq;
    return status;
}

/* ---- Questions about one change ---- */

meshsync_status msy_pins_covers(const struct msy_pins *pins, const struct msy_tip *tip,
                                bool *covers)
{
    uint8_t bytes[MSY_IMAGE_KEY_BYTES_MAX];
    struct msy_image_epoch epoch;
    struct msy_store_row row;
    *covers = false;
    meshsync_status status = msy_pins_get_epoch(pins, &tip->actor, &epoch);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (!epoch.forked || tip->seq <= epoch.last.seq) {
        return pins_leads(pins->txn, pins->space, tip, &epoch.last, covers);
    }
    meshsync_bytes key = msy_image_change_key(bytes, MSY_IMAGE_CHANGE, tip);
    key.len -= msy_get_be64(tip->hash) == 0 ? MSY_TIP_PREFIX_BYTES : 0;
    status = msy_pins_seek(pins, key, &row);
    *covers = status == MESHSYNC_OK && row.key.len >= key.len &&
              memcmp(row.key.data, bytes, key.len) == 0;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_pins_seals(const struct msy_pins *pins, const struct msy_tip *tip, bool *seals)
{
    struct msy_image_change change;
    meshsync_status status = msy_pins_covers(pins, tip, seals);
    if (*seals) {
        status = msy_pins_get_change(pins, tip, &change);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        *seals = status == MESHSYNC_OK && (change.flags & MSY_IMAGE_EXCLUDED) == 0;
    }
    return status;
}

meshsync_status msy_pins_sealed(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_tip *tip, bool *sealed)
{
    struct msy_pins pins = {txn, space, 0};
    struct msy_slot slot;
    meshsync_status status = MESHSYNC_OK;
    *sealed = false;
    while (status == MESHSYNC_OK && !*sealed) {
        status = msy_pins_next_slot(&pins, &slot);
        if (status == MESHSYNC_OK && msy_slot_seals(&slot)) {
            status = msy_pins_seals(&pins, tip, sealed);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Questions about certificates ---- */

meshsync_status msy_pins_cert_excludes(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_cert *cert, const struct msy_tip *tip,
                                       bool *excludes)
{
    meshsync_status status = MESHSYNC_OK;
    *excludes = false;
    for (uint32_t i = msy_cert_find_range(cert, &tip->actor, tip->seq);
         i < msy_cert_ranges_count(cert) && status == MESHSYNC_OK && !*excludes; i++) {
        const struct msy_cert_range range = msy_cert_range(cert, i);
        if (!msy_actor_equal(&range.last.actor, &tip->actor)) {
            break;
        }
        if (range.first <= tip->seq) {
            status = pins_leads(txn, space, tip, &range.last, excludes);
        } else if (!msy_store_forked(txn)) {
            break; /* Only the ranges of a forked actor overlap. */
        }
    }
    return status;
}

meshsync_status msy_pins_cert_vector(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_cert *cert, struct msy_vector *vector)
{
    meshsync_status status = MESHSYNC_OK;
    msy_vector_reset(vector);
    for (uint32_t i = 0; i < msy_cert_tips_count(cert) && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = msy_cert_tip(cert, i);
        status = msy_history_resolve_tip(txn, space, &tip);
        status = status == MESHSYNC_OK ? msy_vector_raise(vector, &tip) : status;
    }
    return status;
}

/* Sets *seals if `offered` seals a change of `range` that precedes or is `end`, a change in its
 * cut. */
static meshsync_status pins_seals_part(const struct msy_pins *held, const struct msy_cert *offered,
                                       const struct msy_cert_range *range, struct msy_tip end,
                                       bool *seals)
{
    meshsync_status status = msy_pins_common_ancestor(held->txn, held->space, &end, &range->last);
    uint64_t next = range->first; /* The changes of `range` before it are excluded in both. */
    for (uint32_t i = msy_cert_find_range(offered, &end.actor, next);
         i < msy_cert_ranges_count(offered) && status == MESHSYNC_OK && next <= end.seq; i++) {
        struct msy_cert_range theirs = msy_cert_range(offered, i);
        if (!msy_actor_equal(&theirs.last.actor, &end.actor)) {
            break;
        }
        status = msy_pins_common_ancestor(held->txn, held->space, &theirs.last, &end);
        next = theirs.first <= next && theirs.last.seq >= next ? theirs.last.seq + 1 : next;
    }
    *seals = next <= end.seq;
    return status;
}

/* Sets *seals if `offered` seals a change that `mine` excludes, among those that `end` implies. */
static meshsync_status pins_seals_excluded(const struct msy_pins *held, const struct msy_cert *mine,
                                           const struct msy_cert *offered, struct msy_tip end,
                                           bool *seals)
{
    for (uint64_t ordinal = UINT64_MAX;;) {
        struct msy_image_epoch epoch;
        meshsync_status status = MESHSYNC_OK;
        for (uint32_t i = msy_cert_find_range(mine, &end.actor, 0);
             i < msy_cert_ranges_count(mine) && status == MESHSYNC_OK && !*seals; i++) {
            const struct msy_cert_range range = msy_cert_range(mine, i);
            if (!msy_actor_equal(&range.last.actor, &end.actor)) {
                break;
            }
            status = pins_seals_part(held, offered, &range, end, seals);
        }
        status = status == MESHSYNC_OK ? msy_pins_get_epoch(held, &end.actor, &epoch) : status;
        if (status != MESHSYNC_OK || *seals || !epoch.has_predecessor || epoch.ordinal >= ordinal) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        ordinal = epoch.ordinal;
        end = epoch.predecessor;
    }
}

meshsync_status msy_pins_seals_all(const struct msy_pins *held, const struct msy_cert *offered,
                                   bool *all)
{
    struct msy_slot slot;
    bool seals = false;
    meshsync_status status = msy_pins_get_slot(held, &slot);
    *all = status == MESHSYNC_OK;
    if (!*all || slot.cert.excluded.len == 0 ||
        msy_bytes_equal(slot.cert.excluded, offered->excluded)) {
        return status;
    }
    for (uint32_t i = 0; i < msy_cert_tips_count(offered) && *all; i++) {
        status = pins_seals_excluded(held, &slot.cert, offered, msy_cert_tip(offered, i), &seals);
        *all = status == MESHSYNC_OK && !seals;
    }
    return status;
}

meshsync_status msy_pins_contains(const struct msy_pins *held, const struct msy_cert *offered,
                                  bool *contains)
{
    meshsync_status status = MESHSYNC_OK;
    *contains = true;
    for (uint32_t i = 0; i < msy_cert_tips_count(offered) && *contains; i++) {
        const struct msy_tip tip = msy_cert_tip(offered, i);
        status = msy_pins_covers(held, &tip, contains);
    }
    return *contains ? msy_pins_seals_all(held, offered, contains) : status;
}
