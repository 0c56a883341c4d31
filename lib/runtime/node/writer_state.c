/* SPDX-License-Identifier: Apache-2.0 */
/* Lets other threads read the state of the writer and await its end (writer_group_commit.h). */
#include "node/writer_group_commit.h"

#include "node/common.h"

void msy_writer_join(struct msy_writer *writer)
{
    if (writer->running) {
        (void)pthread_join(writer->thread, NULL);
        writer->running = false;
    }
}

bool msy_writer_ended(struct msy_writer *writer)
{
    if (!atomic_load(&writer->ended)) {
        return false;
    }
    msy_writer_join(writer); /* The thread is about to exit, so the join is quick. */
    return true;
}

bool msy_writer_is_current(const struct msy_writer *writer)
{
    return pthread_equal(pthread_self(), atomic_load(&writer->self));
}

void msy_writer_get_stats(struct msy_writer *writer, struct msy_replica_stats *stats)
{
    if (writer->simulation != NULL) {
        writer->simulation->get_stats(writer->simulation->user, stats);
        return;
    }
    (void)pthread_mutex_lock(&writer->lock);
    *stats = writer->stats;
    (void)pthread_mutex_unlock(&writer->lock);
}
