/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets an exact intent (leaf/commit_request.h) reference an op whose change has been discarded, and
 * therefore has no LSN. Such a dot is listed with LSN 0, and followed by four varints: the two
 * halves of the actor, the sequence number and the hash prefix.
 */
#ifndef MSY_WIRE_DISCARDED_DOT_H
#define MSY_WIRE_DISCARDED_DOT_H

#include "base/buf.h"
#include "wire/change.h"

static inline void msy_discarded_dot_write(struct msy_buf *context, const struct msy_ref *ref)
{
    (void)msy_buf_append_varint(context, msy_get_be64(ref->actor.id));
    (void)msy_buf_append_varint(context, msy_get_be64(ref->actor.id + 8));
    (void)msy_buf_append_varint(context, ref->seq);
    (void)msy_buf_append_varint(context, ref->hash_prefix);
}

/* Call after msy_exact_dot() has returned LSN 0. Returns false if the reference is malformed. */
static inline bool msy_discarded_dot_read(struct msy_cursor *dots, struct msy_ref *ref)
{
    uint64_t halves[2] = {0, 0};
    const bool good = msy_cursor_varint(dots, &halves[0]) && msy_cursor_varint(dots, &halves[1]) &&
                      msy_cursor_varint(dots, &ref->seq) &&
                      msy_cursor_varint(dots, &ref->hash_prefix);
    msy_put_be64(ref->actor.id, halves[0]);
    msy_put_be64(ref->actor.id + 8, halves[1]);
    return good && ref->seq > 0;
}

#endif
