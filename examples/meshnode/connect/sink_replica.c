/* SPDX-License-Identifier: Apache-2.0 */
/* Serves a driver whose receiver records the versions that were written to it, and holds rows that
 * it cannot apply yet. See "Replicas" in docs/reference/drivers.md. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "connect/sink.h"
#include "connect/supervisor.h"

/* Keys for connector_save(). The first has the number of letters while any row is held. */
#define REPLICA_HELD_KEY "held"
#define REPLICA_UNSWEPT_KEY "unswept"
/* In place of a node's id: the writers before the receiver's records began. */
#define REPLICA_EARLIER "earlier"

bool sink_replica_introduce(const struct connector *connector, json_t *more)
{
    const struct connector_settings *settings = connector->settings;
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    json_t *names = json_array();
    (void)meshsync_node_id(connector->node, id);
    bool good =
        json_put(more, "selection", names) && json_put(more, "node", json_of_hex(id, sizeof id)) &&
        (settings->prefix == NULL || json_put(more, "prefix", json_string(settings->prefix)));
    for (size_t i = 0; good && i < settings->collections.count; i++) {
        good = json_array_append_new(names, json_string(settings->collections.items[i])) == 0;
    }
    return good;
}

static bool replica_has(const struct sink *sink, const char *version)
{
    meshsync_space *space = sink->connector->space;
    meshsync_version_position position = {.size = sizeof position};
    meshsync_token token;
    return version != NULL &&
           (*version == '\0' ||
            (meshsync_token_parse(version, &token, NULL) == MESHSYNC_OK &&
             (meshsync_wait(space, &token, 0, 0, NULL) == MESHSYNC_OK ||
              meshsync_version_locate(space, version, NULL, 0, &position, NULL) == MESHSYNC_OK)));
}

/* For unknown versions, a sync is the best evidence. A sole member has nobody to wait for. */
static bool replica_has_earlier(const struct sink *sink, const char *words)
{
    meshsync_space *space = sink->connector->space;
    meshsync_space_info info = {.size = sizeof info};
    meshsync_catch_up state = {.size = sizeof state};
    if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.members <= 1) {
        return true;
    }
    bool has =
        words != NULL &&
        (strchr(words, '?') == NULL || sink->replica.continues ||
         (meshsync_space_catch_up_get(space, &state, NULL) == MESHSYNC_OK && state.heard != 0));
    while (has && *words != '\0') {
        char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
        meshsync_token token;
        const size_t len = strcspn(words, " ");
        (void)snprintf(version, sizeof version, "%.*s", (int)len, words);
        has = meshsync_token_parse(version, &token, NULL) != MESHSYNC_OK ||
              replica_has(sink, version);
        words += len + (words[len] == ' ');
    }
    return has;
}

/* Drops the versions that have arrived, and shows what still holds the sink up. */
static void replica_review(struct sink *sink)
{
    struct sink_replica *replica = &sink->replica;
    const char *node = NULL;
    json_t *version = NULL;
    void *next = NULL;
    char text[sizeof replica->problem];
    (void)snprintf(text, sizeof text, "%s", replica->problem);
    json_object_foreach_safe(replica->missing, next, node, version)
    {
        const bool earlier = strcmp(node, REPLICA_EARLIER) == 0;
        const char *effect = replica->paused ? "writes nothing" : "has not finished its resync";
        if ((earlier ? replica_has_earlier : replica_has)(sink, json_string_value(version))) {
            (void)json_object_del(replica->missing, node);
        } else if (earlier && (replica->paused || replica->unswept)) {
            (void)snprintf(text, sizeof text,
                           "this node may be behind the rows that an earlier sink wrote, so it %s; "
                           "let it sync, or if it cannot, delete the node '" REPLICA_EARLIER
                           "' from the sink's ledger and restart the connector",
                           effect);
        } else if (replica->paused || replica->unswept) {
            (void)snprintf(text, sizeof text,
                           "this node is behind the rows that node %.16s wrote, so it %s; let it "
                           "sync, or if those changes are lost, delete that node from the sink's "
                           "ledger and restart the connector",
                           node, effect);
        }
    }
    if (strcmp(text, replica->shown) != 0) {
        memcpy(replica->shown, text, sizeof text);
        connector_blocked(sink->connector, NULL);
        connector_blocked(sink->connector, *text != '\0' ? text : NULL);
    }
}

/* The driver has dropped all events so far. */
static void replica_rewind(struct sink *sink)
{
    sink_window_fini(&sink->window);
    sink_feed_close(sink);
    free(sink->made);
    json_decref(sink->reset.collections);
    sink->window = (struct sink_window){.first = NULL};
    sink->feed = (struct sink_feed){.queue = NULL};
    sink->made = NULL;
    sink->reset.collections = NULL;
    sink->reset.before_first = false;
    sink->read = sink->acked;
    sink->connector->supervisor->retry.next = 0;
}

static bool replica_load(struct sink *sink)
{
    char *held = NULL;
    char *unswept = NULL;
    const bool good = connector_load(sink->connector, REPLICA_HELD_KEY, &held) &&
                      connector_load(sink->connector, REPLICA_UNSWEPT_KEY, &unswept);
    sink->replica.holds = held != NULL;
    sink->replica.letters = held != NULL ? strtoul(held, NULL, 10) : 0;
    sink->replica.unswept = unswept != NULL;
    free(held);
    free(unswept);
    return good;
}

static bool replica_greet(struct sink *sink, json_t *versions)
{
    struct sink_replica *replica = &sink->replica;
    struct connector *connector = sink->connector;
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    (void)meshsync_node_id(connector->node, id);
    meshsync_hex_format(id, sizeof id, replica->self);
    replica_rewind(sink);
    if (!replica_load(sink)) {
        return false;
    }
    const meshsync_cursor cursor = sink->acked.cursor;
    const bool lost = replica->holds && json_object_get(versions, replica->self) == NULL;
    if (lost && sink->acked.phase != SINK_BEGIN && !sink_reset_begin(sink, &cursor)) {
        return false;
    }
    json_decref(replica->missing);
    replica->missing = json_incref(versions);
    replica->problem[0] = '\0';
    const bool feeds = sink->acked.phase == SINK_FEED;
    replica->continues =
        !replica->unswept &&
        (feeds || json_string_length(json_object_get(versions, replica->self)) > 0);
    if (connector->catch_up.route == MESHSYNC_ROUTE_ALONE ||
        connector->catch_up.route == MESHSYNC_ROUTE_ASSUMED) {
        (void)json_object_del(versions, replica->self); /* No member can return its changes. */
    }
    replica_review(sink);
    /* The changes of a failed owner, or those that a power failure took, may never arrive. */
    const size_t excused = (size_t)(feeds && json_object_get(versions, replica->self) != NULL) +
                           (size_t)(feeds && json_object_get(versions, REPLICA_EARLIER) != NULL);
    replica->paused = json_object_size(versions) > excused && sink->settings->nodes.count < 2 &&
                      !sink->settings->start_now;
    replica_review(sink);
    const char *answer = replica->paused ? "{\"replica\":false}\n" : "{\"replica\":true}\n";
    return connector_send(connector, answer, strlen(answer));
}

static bool replica_save_held(struct sink *sink, bool holds, size_t letters)
{
    char text[24];
    const bool same = holds == sink->replica.holds && letters == sink->replica.letters;
    sink->replica.holds = holds;
    sink->replica.letters = letters;
    (void)snprintf(text, sizeof text, "%zu", letters);
    return same || connector_save(sink->connector, REPLICA_HELD_KEY, holds ? text : NULL);
}

static bool replica_letter(struct sink *sink, const char *id, json_t *json)
{
    struct dead_letter letter = {.id = id};
    const char *key = NULL;
    uint8_t *bytes = NULL;
    size_t len = 0;
    if (json_unpack(json, "{s:s,s:s,s:s}", "collection", &letter.collection, "key", &key, "reason",
                    &letter.reason) != 0) {
        return connector_fail(sink->connector, "malformed output of the driver: a held row needs "
                                               "a collection, a key and a reason");
    }
    const bool coded =
        strncmp(key, "b64:", 4) == 0 && base64_parse(key + 4, strlen(key + 4), &bytes, &len);
    letter.key = coded ? (meshsync_bytes){bytes, len} : meshsync_bytes_of(key);
    connector_accepted(sink->connector); /* The row is not skipped. */
    const bool good = connector_reject(sink->connector, &letter);
    free(bytes);
    return good;
}

static bool replica_hold(struct sink *sink, const json_t *held)
{
    struct sink_replica *replica = &sink->replica;
    const json_t *letters = json_object_get(held, "letters");
    const char *problem = json_string_value(json_object_get(held, "problem"));
    const bool pending = json_is_true(json_object_get(held, "pending"));
    const size_t count = json_array_size(letters);
    bool good = count <= replica->letters || replica_save_held(sink, true, count);
    for (size_t i = 0; good && i < replica->letters; i++) {
        char id[32];
        (void)snprintf(id, sizeof id, "held-%zu", i);
        good = i < count ? replica_letter(sink, id, json_array_get(letters, i))
                         : connector_delivered(sink->connector, id);
    }
    if (!pending || replica->pending_ms == 0) {
        replica->pending_ms = pending ? local_now_us() / 1000 : 0;
    }
    (void)snprintf(replica->problem, sizeof replica->problem, "%s", problem != NULL ? problem : "");
    return good && replica_save_held(sink, pending || count > 0, count);
}

bool sink_replica_answer(struct sink *sink, const json_t *line, bool *good)
{
    json_t *versions = json_object_get(line, "replica");
    const json_t *held = json_object_get(line, "held");
    const char *waiting = json_string_value(json_object_get(line, "waiting"));
    if (json_is_object(versions)) {
        *good = replica_greet(sink, versions);
    } else if (json_is_object(held) && sink->replica.missing != NULL) {
        *good = replica_hold(sink, held);
    } else if (waiting != NULL) {
        (void)snprintf(sink->replica.problem, sizeof sink->replica.problem, "%s", waiting);
        replica_review(sink);
        *good = true;
    } else {
        return false;
    }
    return true;
}

bool sink_replica_tend(struct sink *sink)
{
    struct sink_replica *replica = &sink->replica;
    if (replica->missing == NULL || replica->paused) {
        return true;
    }
    if (sink->acked.phase != SINK_FEED) {
        const bool before = replica->unswept;
        replica->unswept =
            !sink->settings->start_now &&
            (json_object_size(replica->missing) > 0 || (before && sink->acked.phase != SINK_BEGIN));
        return replica->unswept == before ||
               connector_save(sink->connector, REPLICA_UNSWEPT_KEY, replica->unswept ? "1" : NULL);
    }
    replica_review(sink);
    return !replica->unswept || json_object_size(replica->missing) > 0 ||
           connector_resync(sink->connector, "this node has caught up with the receiver");
}

bool sink_replica_flush(struct sink *sink)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    char line[sizeof version + 32];
    meshsync_token token;
    /* The receiver must keep an earlier version of this node until the node has it again. */
    if (json_object_get(sink->replica.missing, sink->replica.self) == NULL) {
        if (!sink_check(sink, meshsync_space_version(sink->connector->space, &token,
                                                     &sink->values.reading.error))) {
            return false;
        }
        meshsync_token_format(&token, version);
    }
    (void)snprintf(line, sizeof line, "{\"flush\":true,\"version\":\"%s\"}\n", version);
    return connector_send(sink->connector, line, strlen(line));
}
