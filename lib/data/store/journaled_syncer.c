/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and syncs the journal record of a deferred commit on a separate thread. That thread uses
 * only the journal's file, record and position, which must not change until
 * msy_journaled_settle(). */
#include <semaphore.h>

#include "store/journaled.h"
#include "store/lmdb_store.h"

struct journaled_syncer {
    pthread_t thread;
    sem_t requested, finished;
    const struct msy_journal *journal; /* NULL asks the thread to exit. */
    meshsync_status status;            /* The result of msy_journal_write(). */
};

static void syncer_wait(sem_t *semaphore)
{
    while (sem_wait(semaphore) != 0) {
        /* A signal interrupted the wait. */
    }
}

static void *syncer_main(void *user)
{
    struct journaled_syncer *syncer = (struct journaled_syncer *)user;
    syncer_wait(&syncer->requested);
    while (syncer->journal != NULL) {
        syncer->status = msy_journal_write(syncer->journal);
        (void)sem_post(&syncer->finished);
        syncer_wait(&syncer->requested);
    }
    return NULL;
}

static void syncer_free(struct journaled_store *store)
{
    (void)sem_destroy(&store->deferred.syncer->requested);
    (void)sem_destroy(&store->deferred.syncer->finished);
    msy_free(store->alloc, store->deferred.syncer, sizeof *store->deferred.syncer);
    store->deferred.syncer = NULL;
}

static bool syncer_start(struct journaled_store *store)
{
    struct journaled_syncer *syncer =
        (struct journaled_syncer *)msy_new(store->alloc, sizeof *syncer);
    if (syncer == NULL) {
        return false;
    }
    store->deferred.syncer = syncer;
    syncer->journal = &store->journal;
    (void)sem_init(&syncer->requested, 0, 0); /* Cannot fail with these arguments. */
    (void)sem_init(&syncer->finished, 0, 0);
    if (store->flusher.start(&syncer->thread, "meshsync-sync", false, syncer_main, syncer, NULL) !=
        MESHSYNC_OK) {
        syncer_free(store);
        return false;
    }
    return true;
}

void msy_journaled_stop_syncer(struct journaled_store *store)
{
    struct journaled_syncer *syncer = store->deferred.syncer;
    if (syncer != NULL) {
        (void)msy_journaled_settle(store);
        syncer->journal = NULL;
        (void)sem_post(&syncer->requested);
        (void)pthread_join(syncer->thread, NULL);
        syncer_free(store);
    }
}

bool msy_journaled_defer(struct journaled_store *store)
{
    struct journaled_deferred *deferred = &store->deferred;
    /* A memtable's first commit is not deferred, so one without published rows is always empty. */
    if (store->writer.ticket == NULL || store->flusher.start == NULL || deferred->suspended ||
        msy_memtable_committed(store->memtable) == 0 ||
        (deferred->syncer == NULL && !syncer_start(store))) {
        return false;
    }
    deferred->version = msy_memtable_seal(store->memtable);
    *store->writer.ticket = deferred->durable_count + 1;
    (void)sem_post(&deferred->syncer->requested);
    return true;
}

meshsync_status msy_journaled_settle(struct journaled_store *store)
{
    struct journaled_deferred *deferred = &store->deferred;
    if (deferred->version == 0) {
        return deferred->failed;
    }
    syncer_wait(&deferred->syncer->finished);
    if (deferred->syncer->status == MESHSYNC_OK) {
        msy_journaled_publish(store, deferred->version);
        deferred->durable_count += 1;
    } else {
        msy_memtable_abort_sealed(store->memtable);
        journaled_note(store, deferred->syncer->status);
        deferred->failed = MESHSYNC_E_IO;
        deferred->suspended = true;
    }
    deferred->version = 0;
    return deferred->failed;
}

void msy_journaled_publish(struct journaled_store *store, uint64_t version)
{
    msy_journaled_watch_record(store);
    msy_journal_advance(&store->journal);
    msy_journal_count_write(((struct msy_lmdb_store *)store->tree)->lock_fd, store->journal.base,
                            store->journal.count);
    store->shown.behind = !msy_journaled_show_records(store);
    msy_memtable_publish(store->memtable, version);
    (void)atomic_fetch_add(&store->head.commits, 1); /* A deferred commit has long returned. */
    store->deferred.suspended = false;
}
