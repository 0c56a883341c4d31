/* SPDX-License-Identifier: Apache-2.0 */
/* Reports and explains the health of a store. */
#include "store/health.h"

#include "base/error.h"
#include "store/journaled.h"
#include "store/lmdb_store.h"

enum msy_health msy_store_health(struct msy_store *base)
{
    if (base == NULL || base->ops != &msy_journaled_ops || base->read_only) {
        return MSY_HEALTH_GOOD;
    }
    struct journaled_store *store = journaled_store(base);
    const struct msy_lmdb_store *tree = (const struct msy_lmdb_store *)store->tree;
    int cancel = 0;
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel);
    if (pthread_mutex_trylock(&store->turn) == 0) {
        if (msy_journaled_check_lost(store, true)) {
            msy_journaled_retire(store, false);
        }
        (void)pthread_mutex_unlock(&store->turn);
    }
    (void)pthread_setcancelstate(cancel, NULL);
    if (tree->overwritten) {
        return MSY_HEALTH_OVERWRITTEN;
    }
    if (journaled_is_lost(store)) {
        return store->watch.loss;
    }
    if (__atomic_load_n(&tree->broken, __ATOMIC_ACQUIRE)) {
        return MSY_HEALTH_BROKEN;
    }
    return store->failing ? MSY_HEALTH_DISK_FAILING : MSY_HEALTH_GOOD;
}

bool msy_store_is_moved(struct msy_store *store)
{
    return store != NULL && store->ops == &msy_journaled_ops && !store->read_only &&
           msy_journaled_is_moved(journaled_store(store));
}

meshsync_status msy_health_explain(enum msy_health health, const char *what, meshsync_error *error)
{
    static const char *const causes[] = {
        [MSY_HEALTH_BROKEN] = "a failed write could not be undone in",
        [MSY_HEALTH_JOURNAL_LOST] = "another program deleted or replaced the journal of",
        [MSY_HEALTH_FILES_LOST] = "another program deleted, moved or replaced files of",
        [MSY_HEALTH_OVERWRITTEN] = "another program overwrote or replaced the data file of"};
    if (health == MSY_HEALTH_GOOD) {
        return MESHSYNC_OK;
    }
    return health == MSY_HEALTH_DISK_FAILING
               ? msy_fail(error, MESHSYNC_E_IO,
                          "input/output error in %s: check the disk and its free space; writing "
                          "resumes when the disk works, or else restart the node",
                          what)
               : msy_fail(error, MESHSYNC_E_IO, "%s %s, so writing has stopped: restart the node",
                          causes[health], what);
}
