/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parallel fetch: catching up from several peers at once (docs/internals/protocol.md, section 17).
 * A peer with a long stream for us becomes the planner, and describes the rest of that stream as a
 * list of parts. Any peer can deliver a part. Parts are submitted to the replica in the planner's
 * order, which preserves causal order.
 *
 * fetch_parallel.c is the fetching side, and serve_parallel.c is the serving side.
 */
#ifndef MSY_SYNC_FETCH_PARALLEL_H
#define MSY_SYNC_FETCH_PARALLEL_H

#include "log/log.h"
#include "wire/message.h"

/* A parallel fetch starts when one peer has streamed for this long and other peers have the data
 * too. */
#define MSY_FETCH_PARTS_AFTER_MS 300u
/* Target size of one part of a parallel fetch. */
#define MSY_PART_BYTES (128u << 10)
/* Maximum number of actors in one part. */
#define MSY_PART_ACTORS_MAX 1024u
/* Maximum number of parts that a parallel fetch tracks at a time. */
#define MSY_PARTS_MAX 64u

/* Initial number of parts that may be requested from one peer at a time. */
#define MSY_PULL_MIN 2u
/* Maximum number of parts that may be requested from one peer at a time. */
#define MSY_PULL_MAX 8u
/* A part is reassigned to an idle peer after this many times that peer's usual time per part, plus
 * MSY_PULL_SLOW_MS. */
#define MSY_PULL_SLOW_TIMES 4u
/* Constant term of the timeout after which a part is reassigned to an idle peer. */
#define MSY_PULL_SLOW_MS 500u

struct msy_mesh;
struct msy_mesh_link;
struct msy_mesh_space;
struct msy_channel;
struct msy_fetch_parallel; /* The state of a space's parallel fetch. */

/* Starts a parallel fetch if it is worthwhile, or advances the running one. */
void msy_fetch_parallel_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
void msy_fetch_parallel_free(struct msy_mesh *mesh, struct msy_mesh_space *space);
meshsync_status msy_fetch_parallel_on_part(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                           meshsync_bytes content);
/* If a batch of streamed changes belongs to a part, consumes the batch and returns true. */
bool msy_fetch_parallel_take(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel, struct msy_mesh_space *space,
                             meshsync_bytes list);
/* Wakes the parallel fetch after a commit, because the committed changes may complete a part. */
void msy_fetch_parallel_committed(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
