/* SPDX-License-Identifier: Apache-2.0 */
/* Frees the memtables of an idle node without waiting for the application's next call. */
#include "node/trim_thread.h"

#include <malloc.h>

#include "store/background_flush.h"
#include "store/replayed_rows.h"

/* An idle owner flushes about this often. */
enum { TRIM_INTERVAL_MS = 1000 };
/* Less freed memory is not worth a pass over the whole heap. */
enum { TRIM_BYTES_MIN = 4 << 20 };

struct trimmer {
    struct msy_owned owned;
    meshsync_node *node;
    pthread_t thread;
    bool joinable; /* Guarded by the store's lock. */
};

static void trim_heap(const meshsync_node *node)
{
    if (node->options.allocate == NULL) {
#ifdef M_TRIM_THRESHOLD       /* Only glibc has malloc_trim(). */
        (void)malloc_trim(0); /* free() keeps pages that lie below any block still in use. */
#endif
    }
}

void msy_trim_idle_owner(meshsync_node *node)
{
    const size_t before = __atomic_load_n(&node->alloc.bytes_used, __ATOMIC_RELAXED);
    (void)msy_store_flush_idle(node->store); /* The next commit reports any error. */
    if (__atomic_load_n(&node->alloc.bytes_used, __ATOMIC_RELAXED) + TRIM_BYTES_MIN <= before) {
        trim_heap(node);
    }
}

static void *trim_main(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    do {
        if (!msy_progress_sleep(&node->progress, TRIM_INTERVAL_MS)) {
            return NULL;
        }
    } while (msy_store_trim_replayed(node->store));
    trim_heap(node);
    return NULL;
}

static void trim_join(const struct trimmer *trimmer)
{
    if (trimmer->joinable) {
        (void)pthread_join(trimmer->thread, NULL);
    }
}

static bool trim_start(void *user)
{
    struct trimmer *trimmer = (struct trimmer *)user;
    trim_join(trimmer); /* The previous thread no longer needs the store's lock. */
    trimmer->joinable = msy_thread_start(&trimmer->thread, "meshsync-trim", false, trim_main,
                                         trimmer->node, NULL) == MESHSYNC_OK;
    return trimmer->joinable;
}

static void trim_release(struct msy_owned *owned)
{
    struct trimmer *trimmer = (struct trimmer *)owned;
    msy_store_on_replayed(trimmer->node->store, NULL, NULL);
    trim_join(trimmer);
    msy_free(&trimmer->node->alloc, trimmer, sizeof *trimmer);
}

meshsync_status msy_trim_open(meshsync_node *node, meshsync_error *error)
{
    struct trimmer *trimmer = (struct trimmer *)msy_new(&node->alloc, sizeof *trimmer);
    if (trimmer == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    trimmer->node = node;
    trimmer->owned.release = trim_release;
    msy_node_own(node, &trimmer->owned);
    msy_store_on_replayed(node->store, trim_start, trimmer);
    return MESHSYNC_OK;
}
