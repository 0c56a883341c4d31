/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which changes a stream cannot carry, and leaves them out. */
#include "sync/serve_gaps.h"

#include "peer/space_table.h"
#include "sync/serve.h"

bool msy_serve_can_stream(struct msy_mesh *mesh, struct msy_store_txn *txn,
                          const struct msy_mesh_link *link, const struct msy_channel *channel,
                          const struct msy_record *record)
{
    if (msy_record_full(record)) {
        return true;
    }
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    return !msy_record_lacks_ops(record) && (link->features & MSY_FEATURE_TRIMMED) != 0 &&
           space != NULL && msy_space_trusts(mesh, txn, space, mesh->device);
}

void msy_serve_skip_chain(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                          struct msy_channel *channel)
{
    struct msy_serve_channel *serve = channel->serve;
    if (!serve->cut) {
        msy_log_write(mesh->log, MSY_LOG_WARN, "mesh",
                      "link %u: the peer cannot catch up in space %u from here: it lacks changes "
                      "that were compacted or erased here",
                      link->number, channel->space);
    }
    serve->cut = true;
    msy_vector_drop(&serve->served, &serve->stream.segments[0].actor);
    msy_stream_cut(&serve->stream);
}

bool msy_serve_is_lost(const struct msy_channel *channel, const struct msy_tip *tip)
{
    const struct msy_tip *sent =
        channel->serve->cut ? msy_vector_get(&channel->sent, &tip->actor) : NULL;
    const struct msy_tip *acked =
        sent != NULL ? msy_vector_get(&channel->durable, &tip->actor) : NULL;
    return sent != NULL && (acked == NULL || acked->seq < sent->seq);
}
