/* SPDX-License-Identifier: Apache-2.0 */
/* Answers lineage queries with a depth-first search. The search removes each edge that it takes
 * from the graph, so it ends on cycles. Functions that return bool fail only for lack of memory. */
#include <meshsync/lineage.h>

#include <stdlib.h>
#include <string.h>

#include "ml/lineage/graph.h"

struct walk_step {
    const struct msy_graph_commit *first, *last;
    const struct msy_graph_commit *guessed; /* The last commit whose view is guessed, or NULL. */
    struct msy_graph_node *output;
    size_t input, commits, depth;
    uint64_t rank; /* Among siblings, the lowest comes first. */
};

struct walk_steps {
    struct walk_step *items;
    size_t count, capacity;
};

struct meshsync_lineage_walk {
    struct msy_graph graph;
    struct msy_graph_edges taken; /* Edges that are not yet grouped into steps. */
    struct walk_steps stack, result;
    size_t returned;
    bool upstream;
    bool is_complete; /* True if the result is what it was before any compaction. */
};

static bool walk_push(struct walk_steps *steps, struct walk_step step)
{
    if (msy_ml_reserve(&steps->items, &steps->capacity, steps->count + 1, sizeof step, NULL) !=
        MESHSYNC_OK) {
        return false;
    }
    steps->items[steps->count++] = step;
    return true;
}

/* ---- Taking edges ---- */

/* What to take: upstream, the writes in `view`. Downstream, the reads that reach the position
 * `lsn`, and include the change of `device` there unless that is NULL. */
struct walk_wanted {
    struct msy_graph_view view;
    uint64_t lsn;
    const struct msy_graph_device *device;
};

static bool walk_take(meshsync_lineage_walk *walk, struct msy_graph_node *node,
                      struct walk_wanted pair)
{
    /* Both lists have their candidates at the end. Those that stay gather from `kept` on. */
    struct msy_graph_edges *edges = walk->upstream ? &node->writes : &node->reads;
    size_t left = edges->count;
    size_t kept = edges->count;
    for (; left > 0; left--) {
        const struct msy_graph_edge edge = edges->items[left - 1];
        if (walk->upstream) {
            pair.lsn = edge.commit->lsn;
            pair.device = edge.commit->run->device;
        } else {
            pair.view = msy_graph_view_of(edge);
        }
        if (pair.lsn > pair.view.last) {
            break;
        }
        if (pair.view.bounds != NULL && pair.device != NULL &&
            pair.lsn > pair.view.bounds[pair.device->number]) {
            edges->items[--kept] = edge;
        } else if (!msy_graph_append(&walk->taken, edge)) {
            return false;
        }
    }
    while (kept < edges->count) {
        edges->items[left++] = edges->items[kept++];
    }
    edges->count = left;
    return true;
}

static bool walk_take_readers(meshsync_lineage_walk *walk, struct msy_graph_node *node,
                              const struct msy_graph_commit *write)
{
    return walk_take(walk, node,
                     (struct walk_wanted){.lsn = write->lsn, .device = write->run->device});
}

static bool walk_take_writers(meshsync_lineage_walk *walk, const struct msy_graph_commit *reader,
                              size_t input)
{
    const struct msy_graph_edge read = {reader, input};
    return walk_take(walk, reader->run->inputs[input].node,
                     (struct walk_wanted){.view = msy_graph_view_of(read)});
}

/* ---- Grouping edges into steps ---- */

static int walk_group_order(const struct msy_graph_edge *a, const struct msy_graph_edge *b)
{
    const int order = msy_graph_order(a->commit->run->number, b->commit->run->number);
    return order != 0 ? order : msy_graph_order(a->input, b->input);
}

static int walk_edge_order(const void *left, const void *right)
{
    const struct msy_graph_edge *a = left;
    const struct msy_graph_edge *b = right;
    const int order = walk_group_order(a, b);
    return order != 0 ? order : msy_graph_order(a->commit->lsn, b->commit->lsn);
}

/* Sorts backwards, because the stack is read from its end. */
static int walk_step_order(const void *left, const void *right)
{
    const struct walk_step *a = left;
    const struct walk_step *b = right;
    int order = msy_graph_order(b->rank, a->rank);
    order = order != 0 ? order : msy_graph_order(b->input, a->input);
    return order != 0 ? order : strcmp(b->output->name, a->output->name);
}

/* Pushes a step for each input (upstream) or output (downstream) of the edges' common run. */
static bool walk_push_group(meshsync_lineage_walk *walk, const struct msy_graph_edge *edges,
                            struct walk_step step)
{
    const struct msy_graph_run *run = edges->commit->run;
    const size_t inputs = run->lineage.inputs_count;
    const size_t count = !walk->upstream ? run->outputs_count : inputs > 0 ? inputs : 1;
    bool good = true;
    step.first = edges[0].commit;
    step.last = edges[step.commits - 1].commit;
    step.rank = walk->upstream ? UINT64_MAX - step.last->lsn : step.first->lsn;
    for (size_t i = 0; i < count && good; i++) {
        step.input = walk->upstream ? i : edges->input;
        step.output = walk->upstream ? step.output : run->outputs[i];
        step.guessed = NULL;
        for (size_t k = 0; k < step.commits && inputs > 0; k++) {
            const struct msy_graph_edge read = {edges[k].commit, step.input};
            step.guessed = msy_graph_view_of(read).guessed ? read.commit : step.guessed;
            walk->is_complete = walk->is_complete && !msy_graph_order_is_guessed(read);
        }
        good = walk_push(&walk->stack, step);
    }
    return good;
}

/* Turns the edges that were taken from a node into steps on the stack. */
static bool walk_push_taken(meshsync_lineage_walk *walk, struct msy_graph_node *node, size_t depth)
{
    struct msy_graph_edge *edges = walk->taken.items;
    const size_t count = walk->taken.count;
    const size_t base = walk->stack.count;
    walk->taken.count = 0;
    if (count > 1) {
        qsort(edges, count, sizeof *edges, walk_edge_order);
    }
    for (size_t start = 0, end = 1; end <= count; end++) {
        if (end == count || walk_group_order(&edges[start], &edges[end]) != 0) {
            const struct walk_step step = {.output = node, .commits = end - start, .depth = depth};
            if (!walk_push_group(walk, &edges[start], step)) {
                return false;
            }
            start = end;
        }
    }
    if (walk->stack.count > base) {
        qsort(walk->stack.items + base, walk->stack.count - base, sizeof *walk->stack.items,
              walk_step_order);
    }
    return true;
}

/* ---- The search ---- */

/* A step's commits are from one device, so the first has the most readers, and the last saw the
 * most writes. Only a guessed view can be wider than a later one. */
static bool walk_expand(meshsync_lineage_walk *walk, const struct walk_step *step)
{
    const struct msy_graph_run *run = step->last->run;
    if (!walk->upstream) {
        return walk_take_readers(walk, step->output, step->first) &&
               walk_push_taken(walk, step->output, step->depth + 1);
    }
    return run->lineage.inputs_count == 0 ||
           (walk_take_writers(walk, step->last, step->input) &&
            (step->guessed == NULL || walk_take_writers(walk, step->guessed, step->input)) &&
            walk_push_taken(walk, run->inputs[step->input].node, step->depth + 1));
}

static bool walk_take_since(meshsync_lineage_walk *walk, struct msy_graph_node *node,
                            const char *text, uint64_t lsn)
{
    meshsync_token token;
    const bool is_token = text != NULL && meshsync_token_parse(text, &token, NULL) == MESHSYNC_OK;
    /* If the version is that of one write, spare the readers of tags that were made without it. */
    for (size_t i = 0; is_token && i < node->writes.count; i++) {
        const struct msy_graph_commit *write = node->writes.items[i].commit;
        if (write->lsn == lsn && write->token_len == token.len) {
            return walk_take_readers(walk, node, write);
        }
    }
    return walk_take(walk, node, (struct walk_wanted){.lsn = lsn});
}

static bool walk_search(meshsync_lineage_walk *walk, struct msy_graph_node *node, const char *text,
                        const struct msy_graph_version *version)
{
    const struct walk_wanted writes = {.view = {version->at.last, version->bounds, false}};
    bool good = walk->upstream ? walk_take(walk, node, writes)
                               : walk_take_since(walk, node, text, version->at.first);
    good = good && walk_push_taken(walk, node, 0);
    while (good && walk->stack.count > 0) {
        const struct walk_step step = walk->stack.items[--walk->stack.count];
        good = walk_push(&walk->result, step) && walk_expand(walk, &step);
    }
    return good;
}

static meshsync_status walk_query(meshsync_lineage_walk *walk, const char *name, const char *text,
                                  meshsync_error *error)
{
    struct msy_graph *graph = &walk->graph;
    struct msy_graph_version version = {.at.last = UINT64_MAX};
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status =
        text != NULL ? msy_graph_locate(graph, text, &version, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && walk->upstream && text != NULL && graph->kept != NULL) {
        meshsync_version_position tag = {.size = sizeof tag};
        status = meshsync_history_locate(graph->kept, text, NULL, 0, &tag, error);
        walk->is_complete = tag.kept != 0;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_graph_node *node = msy_graph_find(&graph->collections, name);
    node = node != NULL || walk->upstream ? node : msy_graph_find(&graph->externals, name);
    if (node != NULL) {
        walk->is_complete = walk->is_complete && !(node->has_guesses && version.is_guessed);
        return walk_search(walk, node, text, &version) ? MESHSYNC_OK : msy_ml_no_memory(error);
    }
    status = meshsync_collection_find(graph->space, name, &info, error);
    if (status != MESHSYNC_E_NOT_FOUND && strlen(name) <= MESHSYNC_NAME_BYTES_MAX) {
        return status;
    }
    const char *remedy = strpbrk(name, "/@") != NULL && strstr(name, "://") == NULL
                             ? ": give a collection without its space, and the version separately"
                             : "";
    if (walk->upstream && remedy[0] == '\0') {
        return status;
    }
    return msy_fail(error, MESHSYNC_E_NOT_FOUND, "no collection%s is named \"%s\"%s",
                    walk->upstream ? "" : ", and no input of a stored commit,", name, remedy);
}

meshsync_status meshsync_lineage_open(meshsync_space *space, const char *collection,
                                      int32_t direction, const char *version,
                                      meshsync_lineage_walk **walk, meshsync_error *error)
{
    if (walk == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "walk is NULL");
    }
    *walk = NULL;
    if (collection == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "collection is NULL");
    }
    if (direction != MESHSYNC_UPSTREAM && direction != MESHSYNC_DOWNSTREAM) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "invalid direction: expected MESHSYNC_UPSTREAM or MESHSYNC_DOWNSTREAM");
    }
    if (msy_graph_is_internal(collection)) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "\"%s\" is internal and has no lineage; use the history of a key",
                        collection);
    }
    meshsync_lineage_walk *made = calloc(1, sizeof *made);
    if (made == NULL) {
        return msy_ml_no_memory(error);
    }
    made->upstream = direction == MESHSYNC_UPSTREAM;
    meshsync_status status = msy_graph_load(&made->graph, space, error);
    status = status == MESHSYNC_OK ? walk_query(made, collection, version, error) : status;
    meshsync_history_close(made->graph.kept); /* The walk may outlive the node. */
    if (status != MESHSYNC_OK) {
        meshsync_lineage_close(made);
        return status;
    }
    *walk = made;
    return MESHSYNC_OK;
}

static void walk_token(const struct msy_graph_commit *commit, meshsync_token *token)
{
    token->len = commit->token_len;
    memcpy(token->bytes, commit->token, commit->token_len);
}

meshsync_status meshsync_lineage_next(meshsync_lineage_walk *walk, meshsync_lineage_step *step,
                                      meshsync_error *error)
{
    if (walk == NULL || step == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL", walk == NULL ? "walk" : "step");
    }
    const meshsync_status status = msy_check_result(step, "step", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (walk->returned == walk->result.count) {
        return msy_fail(error, MESHSYNC_E_END, "there are no more steps");
    }
    const struct walk_step *found = &walk->result.items[walk->returned++];
    const struct msy_graph_run *run = found->last->run;
    meshsync_lineage_step full = {.depth = found->depth,
                                  .collection = found->output->name,
                                  .lineage = &run->lineage,
                                  .device_name = run->device->name,
                                  .commits = found->commits,
                                  .hlc = found->last->hlc,
                                  .unknown_version = found->guessed != NULL};
    if (run->lineage.inputs_count > 0) {
        const struct msy_graph_input *input = &run->inputs[found->input];
        full.input = input->text;
        full.source = input->node->external ? NULL : input->node->name;
    }
    walk_token(found->first, &full.first);
    walk_token(found->last, &full.version);
    memcpy(full.device, run->device->id, sizeof full.device);
    return msy_check_write_sized(step, &full, sizeof full, "step", error);
}

meshsync_status meshsync_lineage_compacted(const meshsync_lineage_walk *walk, uint64_t *before_ms,
                                           meshsync_error *error)
{
    if (walk == NULL || before_ms == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s is NULL",
                        walk == NULL ? "walk" : "before_ms");
    }
    *before_ms = walk->is_complete ? 0 : walk->graph.info.readable_ms;
    return MESHSYNC_OK;
}

void meshsync_lineage_close(meshsync_lineage_walk *walk)
{
    if (walk != NULL) {
        msy_graph_fini(&walk->graph);
        free(walk->taken.items);
        free(walk->stack.items);
        free(walk->result.items);
        free(walk);
    }
}
