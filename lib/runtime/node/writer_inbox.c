/* SPDX-License-Identifier: Apache-2.0 */
/* Adds work items to the writer's inbox, and applies backpressure when it is full. */
#include "node/writer_inbox.h"

#include "node/writer_group_commit.h"

static size_t writer_weight(const struct msy_work *work)
{
    return sizeof *work + work->request.bytes.len + work->request.checks.len + work->bytes.len;
}

static bool writer_full(const struct msy_writer *writer, const struct msy_work *work)
{
    return writer->inbox_count >= MSY_INBOX_COUNT_MAX ||
           (writer->inbox_count > 0 &&
            writer->inbox_bytes + writer_weight(work) > MSY_INBOX_BYTES_MAX);
}

void msy_writer_add(struct msy_writer *writer, struct msy_work *work)
{
    if (work->answer != NULL) {
        work->answer->wakeup = writer->batches % MSY_WRITER_WAKEUPS;
    }
    work->weight = writer_weight(work);
    work->next = NULL;
    *writer->last = work;
    writer->last = &work->next;
    writer->inbox_count += 1;
    writer->inbox_bytes += work->weight;
}

/* Queues the items that are linked from `work`. */
static meshsync_status writer_put(struct msy_writer *writer, struct msy_work *work,
                                  enum msy_writer_put how)
{
    meshsync_status status = MESHSYNC_OK;
    bool wake = false;
    (void)pthread_mutex_lock(&writer->lock);
    while (how == MSY_WRITER_BLOCK && writer_full(writer, work) && !writer->stopping) {
        writer->inbox_waiting += 1;
        (void)pthread_cond_wait(&writer->not_full, &writer->lock);
        writer->inbox_waiting -= 1;
    }
    if (writer->stopping) {
        status = MESHSYNC_E_CANCELLED;
    } else if (writer->frozen != MESHSYNC_OK) {
        status = writer->frozen;
    } else if (how == MSY_WRITER_TRY && writer_full(writer, work)) {
        status = MESHSYNC_E_BUSY;
    } else {
        const uint32_t before = writer->inbox_count;
        while (work != NULL) {
            struct msy_work *next = work->next;
            msy_writer_add(writer, work);
            work = next;
        }
        /* If an application thread is running a batch itself, do not wake the writer thread. The
         * application thread does that when its batch is done. */
        wake = !writer->led && (before == 0 || (before < writer->inbox_goal &&
                                                writer->inbox_count >= writer->inbox_goal));
    }
    if (wake && how == MSY_WRITER_TRY) {
        /* Signal before unlocking. After the unlock, the writer may run the item's callback, and
         * the node may then be closed and freed. */
        (void)pthread_cond_signal(&writer->filled);
    }
    (void)pthread_mutex_unlock(&writer->lock);
    if (wake && how != MSY_WRITER_TRY) {
        /* Signal after unlocking, so that the writer does not block on the lock. The node cannot be
         * freed meanwhile, because closing waits for this caller. */
        (void)pthread_cond_signal(&writer->filled);
    }
    return status;
}

meshsync_status msy_writer_put(struct msy_writer *writer, struct msy_work *work,
                               enum msy_writer_put how)
{
    if (writer->simulation != NULL) {
        return writer->simulation->put(writer->simulation->user, work);
    }
    work->next = NULL;
    return writer_put(writer, work, how);
}

meshsync_status msy_writer_put_all(struct msy_writer *writer, struct msy_work *first)
{
    return writer_put(writer, first, MSY_WRITER_BLOCK);
}

bool msy_writer_busy(struct msy_writer *writer)
{
    (void)pthread_mutex_lock(&writer->lock);
    writer->paused =
        writer->paused || (writer->inbox_bytes > MSY_INBOX_BYTES_HIGH && !writer->stopping);
    bool busy = writer->paused;
    (void)pthread_mutex_unlock(&writer->lock);
    return busy;
}
