/* SPDX-License-Identifier: Apache-2.0 */
/* Relates collections by the tags, lineage and records of branches. See relatives.h. */
#include "ml/dependents/relatives.h"

#include <stdio.h>

#include <meshsync/branch.h>

#include "base/branch_records.h"

/* A name can have been a branch of several sources, one after the other. */
struct msy_relative_source {
    struct msy_relative *collection;
    struct msy_relative_source *next;
    bool is_current, was_deleted;
};

meshsync_status msy_relatives_add(struct msy_relatives *search, meshsync_space *space,
                                  const meshsync_erasable *info)
{
    struct msy_relative *one = msy_ml_arena_alloc(search->arena, sizeof *one);
    if (one == NULL) {
        return msy_ml_no_memory(search->call->error);
    }
    *one = (struct msy_relative){.info = *info, .space = space, .next = search->all};
    one->order = one->next != NULL ? one->next->order + 1 : 0;
    search->all = one;
    return MESHSYNC_OK;
}

meshsync_status msy_relatives_list(struct msy_relatives *search, meshsync_space *space)
{
    meshsync_erasable info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_erasable_next(space, &info, search->call->error)) == MESHSYNC_OK) {
        status = msy_relatives_add(search, space, &info);
    }
    return msy_versions_ended(status);
}

struct msy_relative *msy_relatives_named(const struct msy_relatives *search,
                                         const meshsync_space *space, const char *name)
{
    struct msy_relative *one = search->all;
    while (one != NULL && (one->space != space || strcmp(one->info.name, name) != 0)) {
        one = one->next;
    }
    return one;
}

static meshsync_status relatives_relate(struct msy_relatives *search, const char *name,
                                        const char *source_name, struct msy_relative_source known)
{
    struct msy_relative *branch = msy_relatives_named(search, search->erased->space, name);
    known.collection = msy_relatives_named(search, search->erased->space, source_name);
    if (branch == NULL || known.collection == NULL) {
        return MESHSYNC_OK;
    }
    struct msy_relative_source **link = &branch->sources;
    while (*link != NULL && (*link)->collection != known.collection) {
        link = &(*link)->next;
    }
    if (*link != NULL) {
        (*link)->is_current |= known.is_current;
        (*link)->was_deleted |= known.was_deleted;
    } else if ((*link = msy_ml_arena_alloc(search->arena, sizeof **link)) != NULL) {
        **link = known;
    }
    return *link != NULL ? MESHSYNC_OK : msy_ml_no_memory(search->call->error);
}

/* The commits that fill a branch have the input "SPACE/SOURCE@VERSION". */
meshsync_status msy_relatives_read_lineage(struct msy_relatives *search, const char *name,
                                           const meshsync_lineage *lineage)
{
    const char *slash = lineage != NULL && lineage->inputs_count == 1 && lineage->job != NULL &&
                                strcmp(lineage->job, "branch") == 0
                            ? strchr(lineage->inputs[0], '/')
                            : NULL;
    if (slash == NULL) {
        return MESHSYNC_OK;
    }
    char source[MESHSYNC_NAME_BYTES_MAX + 1];
    (void)snprintf(source, sizeof source, "%.*s", (int)strcspn(slash + 1, "@"), slash + 1);
    return relatives_relate(search, name, source, (struct msy_relative_source){.next = NULL});
}

static meshsync_status relatives_visit_deletion(const struct msy_versions *at, meshsync_bytes key,
                                                const meshsync_value *value)
{
    char names[2][MESHSYNC_PATH_BYTES_MAX + 1];
    (void)value;
    for (uint32_t i = 0; i < 2; i++) {
        size_t len = 0;
        if (meshsync_entry_part(key, i + 1, (uint8_t *)names[i], &len) != MESHSYNC_OK) {
            return MESHSYNC_OK;
        }
        names[i][len] = '\0';
    }
    return relatives_relate(at->user, names[0], names[1],
                            (struct msy_relative_source){.was_deleted = true});
}

static meshsync_status relatives_read_deletions(struct msy_relatives *search)
{
    static const meshsync_erasable records = {.name = MSY_BRANCHES, .type = MESHSYNC_MAP};
    const meshsync_bytes part = meshsync_bytes_of(MSY_BRANCHES_DELETED);
    return msy_versions_at(&(struct msy_versions){.call = search->call,
                                                  .space = search->erased->space,
                                                  .collection = &records,
                                                  .paths = &(meshsync_path){&part, 1},
                                                  .paths_count = 1,
                                                  .visit = relatives_visit_deletion,
                                                  .user = search},
                           NULL);
}

/* Passes a relation from branches to their sources, or else from sources to their branches. Returns
 * true if it reached another collection. */
static bool relatives_spread(const struct msy_relatives *search, enum msy_relation relation,
                             bool upward)
{
    bool reached = false;
    for (struct msy_relative *one = search->all; one != NULL; one = one->next) {
        for (const struct msy_relative_source *link = one->sources; link != NULL;
             link = link->next) {
            const bool is_reused = link->was_deleted && !link->is_current && !one->info.dropped;
            struct msy_relative *from = upward ? one : link->collection;
            struct msy_relative *to = upward ? link->collection : one;
            if ((upward ? from->is_ancestor : from->relation != MSY_RELATION_NONE) &&
                to->relation == MSY_RELATION_NONE &&
                (!is_reused || relation == MSY_RELATION_REUSED)) {
                to->relation = relation;
                to->is_ancestor = upward;
                one->source = link->collection;
                reached = true;
            }
        }
    }
    return reached;
}

/* Marks the ancestors of the erased collection, and then all their descendants. */
static void relatives_spread_fully(const struct msy_relatives *search, enum msy_relation relation)
{
    for (bool upward = true, reached = true; reached || upward;) {
        upward = upward && reached;
        reached = relatives_spread(search, relation, upward);
    }
}

meshsync_status msy_relatives_mark(struct msy_relatives *search)
{
    meshsync_space *space = search->erased->space;
    meshsync_error *error = search->call->error;
    meshsync_branch branch = {.size = sizeof branch};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_history *history = NULL;
    meshsync_status status = relatives_read_deletions(search);
    while (status == MESHSYNC_OK &&
           (status = meshsync_branch_next(space, NULL, &branch, error)) == MESHSYNC_OK) {
        status = relatives_relate(search, branch.name, branch.source,
                                  (struct msy_relative_source){.is_current = true});
    }
    /* Releases before 0.5 delete a branch without a record. */
    if (status == MESHSYNC_E_END && search->has_dropped) {
        status = meshsync_history_open(space, NULL, NULL, &history, error);
    }
    while (status == MESHSYNC_OK &&
           (status = meshsync_history_next(history, &change, error)) == MESHSYNC_OK) {
        for (size_t i = 0; i < change.collections_count && status == MESHSYNC_OK; i++) {
            status = msy_relatives_read_lineage(search, change.collections[i], change.lineage);
        }
    }
    meshsync_history_close(history);
    search->erased->relation = MSY_RELATION_BRANCH;
    search->erased->is_ancestor = true;
    relatives_spread_fully(search, MSY_RELATION_BRANCH);
    relatives_spread_fully(search, MSY_RELATION_REUSED);
    return msy_versions_ended(status);
}
