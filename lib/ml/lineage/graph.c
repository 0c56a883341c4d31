/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the history of a space into a graph, and resolves the inputs that its commits declared.
 * Functions without an error parameter return false or NULL if memory runs out. */
#include "ml/lineage/graph.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/internal_collections.h"

/* ---- Memory and indexes ---- */

static bool graph_copy(struct msy_graph *graph, const char *text, const char **copy)
{
    char *made = text != NULL ? msy_ml_arena_alloc(&graph->arena, strlen(text) + 1) : NULL;
    *copy = made != NULL ? memcpy(made, text, strlen(text) + 1) : NULL;
    return text == NULL || made != NULL;
}

void *msy_graph_find(const struct msy_graph_index *index, const char *key)
{
    const json_t *number = json_object_get(index->numbers, key);
    return number != NULL ? index->items[json_integer_value(number)] : NULL;
}

/* Adds an object of zeros. */
static void *graph_add(struct msy_graph_index *index, const char *key, size_t bytes)
{
    void *item = calloc(1, bytes);
    index->numbers = index->numbers != NULL ? index->numbers : json_object();
    if (item == NULL ||
        msy_ml_reserve(&index->items, &index->capacity, index->count + 1, sizeof item, NULL) !=
            MESHSYNC_OK ||
        json_object_set_new_nocheck(index->numbers, key, json_integer((json_int_t)index->count)) !=
            0) {
        free(item);
        return NULL;
    }
    index->items[index->count++] = item;
    return item;
}

static void graph_free_index(struct msy_graph_index *index, bool of_nodes)
{
    for (size_t i = 0; i < index->count; i++) {
        if (of_nodes) {
            struct msy_graph_node *node = index->items[i];
            free(node->writes.items);
            free(node->reads.items);
        }
        free(index->items[i]);
    }
    free(index->items);
    json_decref(index->numbers);
}

void msy_graph_fini(struct msy_graph *graph)
{
    graph_free_index(&graph->collections, true);
    graph_free_index(&graph->externals, true);
    graph_free_index(&graph->devices, false);
    graph_free_index(&graph->runs, false);
    graph_free_index(&graph->versions, false);
    msy_ml_arena_fini(&graph->arena);
    free(graph->commits);
    free(graph->key);
}

bool msy_graph_append(struct msy_graph_edges *edges, struct msy_graph_edge edge)
{
    if (msy_ml_reserve(&edges->items, &edges->capacity, edges->count + 1, sizeof edge, NULL) !=
        MESHSYNC_OK) {
        return false;
    }
    edges->items[edges->count++] = edge;
    return true;
}

static struct msy_graph_node *graph_node(struct msy_graph *graph, const char *name, bool external)
{
    struct msy_graph_index *index = external ? &graph->externals : &graph->collections;
    struct msy_graph_node *node = msy_graph_find(index, name);
    if (node == NULL) {
        node = graph_add(index, name, sizeof *node);
        if (node == NULL || !graph_copy(graph, name, &node->name)) {
            return NULL;
        }
        node->external = external;
    }
    return node;
}

/* ---- Commits ---- */

/* Appends a text to the key, after a byte that UTF-8 never contains and a letter for its role. */
static bool graph_key_add(struct msy_graph *graph, char role, const char *text)
{
    if (text == NULL) {
        return true;
    }
    const size_t len = strlen(text);
    if (msy_ml_reserve(&graph->key, &graph->key_capacity, graph->key_len + len + 3, 1, NULL) !=
        MESHSYNC_OK) {
        return false;
    }
    graph->key[graph->key_len++] = '\xff';
    graph->key[graph->key_len++] = role;
    memcpy(graph->key + graph->key_len, text, len + 1);
    graph->key_len += len;
    return true;
}

bool msy_graph_is_internal(const char *collection)
{
    /* The record of a published copy stands for that copy, which was made from a table. */
    return msy_collection_is_reserved(collection) && strcmp(collection, MSY_PUBLICATIONS) != 0;
}

/* The mark of an HTTP request differs in every commit, and would make each a step of its own. */
static size_t graph_notes_count(const meshsync_lineage *lineage)
{
    return lineage->notes_count == 1 && strcmp(lineage->notes[0].name, "meshsync.request") == 0
               ? 0
               : lineage->notes_count;
}

static bool graph_key(struct msy_graph *graph, const meshsync_history_change *change,
                      const char *device)
{
    const meshsync_lineage *lineage = change->lineage;
    graph->key_len = 0;
    bool good = graph_key_add(graph, 'd', device) && graph_key_add(graph, 'w', lineage->why) &&
                graph_key_add(graph, 'j', lineage->job) && graph_key_add(graph, 'r', lineage->run);
    for (size_t i = 0; i < change->collections_count && good; i++) {
        good = msy_graph_is_internal(change->collections[i]) ||
               graph_key_add(graph, 'c', change->collections[i]);
    }
    for (size_t i = 0; i < lineage->inputs_count && good; i++) {
        good = graph_key_add(graph, 'i', lineage->inputs[i]);
    }
    for (size_t i = 0; i < graph_notes_count(lineage) && good; i++) {
        good = graph_key_add(graph, 'n', lineage->notes[i].name) &&
               graph_key_add(graph, 't', lineage->notes[i].text);
    }
    return good;
}

static bool graph_copy_lineage(struct msy_graph *graph, const meshsync_lineage *from,
                               meshsync_lineage *to)
{
    const char **inputs = msy_ml_arena_alloc(&graph->arena, from->inputs_count * sizeof *inputs);
    meshsync_note *notes = msy_ml_arena_alloc(&graph->arena, from->notes_count * sizeof *notes);
    *to = (meshsync_lineage){.size = sizeof *to,
                             .inputs = inputs,
                             .inputs_count = from->inputs_count,
                             .notes = notes,
                             .notes_count = graph_notes_count(from)};
    bool good = inputs != NULL && notes != NULL && graph_copy(graph, from->why, &to->why) &&
                graph_copy(graph, from->job, &to->job) && graph_copy(graph, from->run, &to->run);
    for (size_t i = 0; i < from->inputs_count && good; i++) {
        good = graph_copy(graph, from->inputs[i], &inputs[i]);
    }
    for (size_t i = 0; i < to->notes_count && good; i++) {
        good = graph_copy(graph, from->notes[i].name, &notes[i].name) &&
               graph_copy(graph, from->notes[i].text, &notes[i].text);
    }
    return good;
}

static const struct msy_graph_device *
graph_device(struct msy_graph *graph, const meshsync_history_change *change, const char *hex)
{
    struct msy_graph_device *device = msy_graph_find(&graph->devices, hex);
    if (device == NULL) {
        device = graph_add(&graph->devices, hex, sizeof *device);
        if (device == NULL || !graph_copy(graph, change->device_name, &device->name)) {
            return NULL;
        }
        memcpy(device->id, change->device, sizeof device->id);
        device->number = graph->devices.count - 1;
    }
    return device;
}

static const struct msy_graph_run *graph_run(struct msy_graph *graph,
                                             const meshsync_history_change *change)
{
    char hex[2 * MESHSYNC_NODE_ID_BYTES + 1];
    meshsync_hex_format(change->device, sizeof change->device, hex);
    if (!graph_key(graph, change, hex)) {
        return NULL;
    }
    struct msy_graph_run *run = msy_graph_find(&graph->runs, graph->key);
    if (run != NULL || (run = graph_add(&graph->runs, graph->key, sizeof *run)) == NULL) {
        return run;
    }
    run->number = graph->runs.count - 1;
    run->device = graph_device(graph, change, hex);
    run->inputs =
        msy_ml_arena_alloc(&graph->arena, change->lineage->inputs_count * sizeof *run->inputs);
    run->outputs = msy_ml_arena_alloc(&graph->arena,
                                      change->collections_count * sizeof(struct msy_graph_node *));
    bool good = run->device != NULL && run->inputs != NULL && run->outputs != NULL &&
                graph_copy_lineage(graph, change->lineage, &run->lineage);
    for (size_t i = 0; i < change->collections_count && good; i++) {
        if (!msy_graph_is_internal(change->collections[i])) {
            run->outputs[run->outputs_count] = graph_node(graph, change->collections[i], false);
            good = run->outputs[run->outputs_count++] != NULL;
        }
    }
    return good ? run : NULL;
}

static bool graph_commit(struct msy_graph *graph, const meshsync_history_change *change)
{
    const struct msy_graph_run *run = graph_run(graph, change);
    struct msy_graph_commit *commit =
        run != NULL ? msy_ml_arena_alloc(&graph->arena, sizeof *commit + change->version.len)
                    : NULL;
    if (commit == NULL ||
        msy_ml_reserve(&graph->commits, &graph->commits_capacity, graph->commits_count + 1,
                       sizeof(struct msy_graph_commit *), NULL) != MESHSYNC_OK) {
        return false;
    }
    *commit = (struct msy_graph_commit){.run = run,
                                        .lsn = change->lsn,
                                        .hlc = change->hlc,
                                        .is_guessed = change->lsn == 0,
                                        .token_len = change->version.len};
    memcpy(commit->token, change->version.bytes, change->version.len);
    graph->commits[graph->commits_count++] = commit;
    return true;
}

/* Asks for the position that the kept history has guessed for the last commit. */
static meshsync_status graph_guess(struct msy_graph *graph, const meshsync_token *token,
                                   meshsync_error *error)
{
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_version_position at = {.size = sizeof at};
    meshsync_token_format(token, text);
    const meshsync_status status = meshsync_history_locate(graph->kept, text, NULL, 0, &at, error);
    graph->commits[graph->commits_count - 1]->lsn = at.first;
    return status;
}

static meshsync_status graph_read_history(struct msy_graph *graph, meshsync_history *history,
                                          meshsync_error *error)
{
    meshsync_history_change change = {.size = sizeof change};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = meshsync_history_next(history, &change, error);
        if (status == MESHSYNC_OK && change.excluded == 0 && !graph_commit(graph, &change)) {
            status = msy_ml_no_memory(error);
        }
        if (status == MESHSYNC_OK && change.excluded == 0 && change.lsn == 0) {
            status = graph_guess(graph, &change.version, error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static meshsync_status graph_read(struct msy_graph *graph, meshsync_error *error)
{
    graph->info.size = sizeof graph->info;
    meshsync_status status = meshsync_space_get_info(graph->space, &graph->info, error);
    if (status == MESHSYNC_OK && graph->info.readable_ms == 0) {
        meshsync_history *history = NULL;
        status = meshsync_history_open(graph->space, NULL, NULL, &history, error);
        status = status == MESHSYNC_OK ? graph_read_history(graph, history, error) : status;
        meshsync_history_close(history);
        /* Ask again, in case a compaction began during the loop. */
        status = status == MESHSYNC_OK ? meshsync_space_get_info(graph->space, &graph->info, error)
                                       : status;
    }
    if (status != MESHSYNC_OK || graph->info.readable_ms == 0) {
        return status;
    }
    graph->commits_count = 0;
    status = meshsync_history_open_kept(graph->space, &graph->kept, error);
    return status == MESHSYNC_OK ? graph_read_history(graph, graph->kept, error) : status;
}

/* ---- Inputs ---- */

meshsync_status msy_graph_locate(struct msy_graph *graph, const char *text,
                                 struct msy_graph_version *version, meshsync_error *error)
{
    const size_t count = graph->devices.count;
    meshsync_version_bound *bounds = calloc(count + 1, sizeof *bounds);
    if (bounds == NULL) {
        return msy_ml_no_memory(error);
    }
    for (size_t i = 0; i < count; i++) {
        const struct msy_graph_device *device = graph->devices.items[i];
        memcpy(bounds[i].device, device->id, sizeof device->id);
    }
    version->at.size = sizeof version->at;
    meshsync_status status =
        graph->kept != NULL
            ? meshsync_history_locate(graph->kept, text, bounds, count, &version->at, error)
            : meshsync_version_locate(graph->space, text, bounds, count, &version->at, error);
    version->is_guessed = graph->kept != NULL && version->at.old_changes != 0;
    if (status == MESHSYNC_OK && version->at.named != 0) {
        version->bounds = msy_ml_arena_alloc(&graph->arena, count * sizeof *version->bounds);
        status = version->bounds != NULL ? status : msy_ml_no_memory(error);
        for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            version->bounds[i] = bounds[i].lsn;
        }
    }
    free(bounds);
    version->known = status == MESHSYNC_OK;
    return status;
}

static meshsync_status graph_input_version(struct msy_graph *graph, const char *text,
                                           struct msy_graph_input *input, meshsync_error *error)
{
    meshsync_error inner = {.status = MESHSYNC_OK};
    input->version = msy_graph_find(&graph->versions, text);
    if (input->version != NULL) {
        return MESHSYNC_OK;
    }
    struct msy_graph_version *version = graph_add(&graph->versions, text, sizeof *version);
    if (version == NULL) {
        return msy_ml_no_memory(error);
    }
    input->version = version;
    const meshsync_status status = msy_graph_locate(graph, text, version, &inner);
    const bool unknown = status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_INVALID ||
                         status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_STATE;
    return status == MESHSYNC_OK || unknown
               ? MESHSYNC_OK
               : msy_fail_from(error, status, &inner, "%s", inner.message);
}

/* Returns the text after "space/", or NULL if it has no such start. */
static const char *graph_after(const char *text, const char *space)
{
    const size_t len = strlen(space);
    return strncmp(text, space, len) == 0 && text[len] == '/' ? text + len + 1 : NULL;
}

/* Finds the name of the collection that starts a text, and returns its length or 0. Names may
 * contain the separators, so the longest one that was written wins. */
static size_t graph_collection(const struct msy_graph *graph, const char *text,
                               char name[MESHSYNC_NAME_BYTES_MAX + 1])
{
    const size_t shortest = strcspn(text, "/@");
    size_t len = strnlen(text, MESHSYNC_NAME_BYTES_MAX);
    memcpy(name, text, len);
    for (; len > 0; len--) {
        name[len] = '\0';
        const struct msy_graph_node *node =
            strchr("/@", text[len]) != NULL ? msy_graph_find(&graph->collections, name) : NULL;
        if (len == shortest || (node != NULL && node->writes.count > 0)) {
            break;
        }
    }
    return len;
}

/* True for "collection[@version]", as results show it. With a key, it could be a file path. */
static bool graph_is_short_input(const struct msy_graph *graph, const char *text)
{
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    const size_t len = graph_collection(graph, text, name);
    const struct msy_graph_node *node =
        len > 0 && text[len] != '/' ? msy_graph_find(&graph->collections, name) : NULL;
    return node != NULL && node->writes.count > 0;
}

static meshsync_status graph_input(struct msy_graph *graph, const char *text,
                                   struct msy_graph_input *input, meshsync_error *error)
{
    char id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_hex_format(graph->info.id, sizeof graph->info.id, id);
    const char *rest = graph_after(text, id);
    rest = rest != NULL ? rest : graph_after(text, graph->info.name);
    rest = rest == NULL && graph_is_short_input(graph, text) ? text : rest;
    const size_t len = rest != NULL ? graph_collection(graph, rest, name) : 0;
    input->text = len > 0 ? rest : text;
    input->node = graph_node(graph, len > 0 ? name : text, len == 0);
    if (input->node == NULL) {
        return msy_ml_no_memory(error);
    }
    const char *at = len == 0 ? NULL : rest[len] == '@' ? rest + len : strrchr(rest + len, '@');
    return at != NULL ? graph_input_version(graph, at + 1, input, error) : MESHSYNC_OK;
}

bool msy_graph_order_is_guessed(struct msy_graph_edge read)
{
    const struct msy_graph_input *input = &read.commit->run->inputs[read.input];
    return input->node->has_guesses &&
           (read.commit->is_guessed || (input->version != NULL && input->version->is_guessed));
}

struct msy_graph_view msy_graph_view_of(struct msy_graph_edge read)
{
    const struct msy_graph_version *version = read.commit->run->inputs[read.input].version;
    const uint64_t own = read.commit->lsn - 1;
    const bool guessed = msy_graph_order_is_guessed(read);
    /* A name that was set after the commit says nothing about what the commit read. */
    if (version == NULL || !version->known || version->at.named > own) {
        return (struct msy_graph_view){own, NULL, version != NULL || guessed};
    }
    /* An earlier tag has exactly its commits, even if a guess has put some of them later. */
    const bool is_exact = version->bounds != NULL || version->at.last < own;
    return (struct msy_graph_view){is_exact ? version->at.last : own, version->bounds, guessed};
}

static int graph_read_order(const void *a, const void *b)
{
    return msy_graph_order(msy_graph_view_of(*(const struct msy_graph_edge *)a).last,
                           msy_graph_view_of(*(const struct msy_graph_edge *)b).last);
}

static bool graph_link_writes(struct msy_graph *graph)
{
    bool good = true;
    for (size_t k = 0; k < graph->commits_count; k++) {
        const struct msy_graph_commit *at = graph->commits[k];
        for (size_t i = 0; i < at->run->outputs_count && good; i++) {
            at->run->outputs[i]->has_guesses |= at->is_guessed;
            good = msy_graph_append(&at->run->outputs[i]->writes, (struct msy_graph_edge){at, 0});
        }
    }
    return good;
}

static bool graph_link_reads(struct msy_graph *graph)
{
    for (size_t k = graph->commits_count; k > 0; k--) {
        const struct msy_graph_commit *at = graph->commits[k - 1];
        for (size_t i = 0; i < at->run->lineage.inputs_count; i++) {
            if (!msy_graph_append(&at->run->inputs[i].node->reads,
                                  (struct msy_graph_edge){at, i})) {
                return false;
            }
        }
    }
    /* External inputs have no versions, so their reads are in order already. */
    for (size_t i = 0; i < graph->collections.count; i++) {
        struct msy_graph_node *node = graph->collections.items[i];
        if (node->reads.count > 1) {
            qsort(node->reads.items, node->reads.count, sizeof *node->reads.items,
                  graph_read_order);
        }
    }
    return true;
}

meshsync_status msy_graph_load(struct msy_graph *graph, meshsync_space *space,
                               meshsync_error *error)
{
    graph->space = space;
    meshsync_status status = graph_read(graph, error);
    status = status != MESHSYNC_OK || graph_link_writes(graph) ? status : msy_ml_no_memory(error);
    for (size_t i = 0; i < graph->runs.count && status == MESHSYNC_OK; i++) {
        struct msy_graph_run *run = graph->runs.items[i];
        for (size_t k = 0; k < run->lineage.inputs_count && status == MESHSYNC_OK; k++) {
            status = graph_input(graph, run->lineage.inputs[k], &run->inputs[k], error);
        }
    }
    return status != MESHSYNC_OK || graph_link_reads(graph) ? status : msy_ml_no_memory(error);
}
