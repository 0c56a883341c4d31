/* SPDX-License-Identifier: Apache-2.0 */
/* Serves a driver whose receiver records the versions that were written to it, and holds rows that
 * it cannot apply yet. See "Replicas" in docs/reference/drivers.md. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "connect/sink.h"
#include "connect/supervisor.h"
#include "doctor/findings.h"

/* Keys for connector_save(). The first has the number of letters while any row is held. */
#define REPLICA_HELD_KEY "held"
#define REPLICA_UNSWEPT_KEY "unswept"
#define REPLICA_RESETS_KEY "resets" /* The versions of the latest resets of this store. */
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
    if (settings->many_spaces) {
        good = good && json_put(more, "spaces", json_string(settings->space)) &&
               json_put(more, "resync", json_boolean(connector->resync));
    }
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

static bool replica_is_alone(const struct sink *sink)
{
    meshsync_space_info info = {.size = sizeof info};
    return meshsync_space_get_info(sink->connector->space, &info, NULL) == MESHSYNC_OK &&
           info.members <= 1;
}

static bool replica_note_reset(struct sink *sink)
{
    char text[32 * SINK_NAME_BYTES]; /* Rows of an older reset are unproven, which is safe. */
    char *resets = NULL;
    bool good = connector_load(sink->connector, REPLICA_RESETS_KEY, &resets);
    if (good && (resets == NULL || strstr(resets, sink->reset.version) == NULL)) {
        (void)snprintf(text, sizeof text, "%s %s", sink->reset.version,
                       resets != NULL ? resets : "");
        good = connector_save(sink->connector, REPLICA_RESETS_KEY, text);
    }
    free(resets);
    sink->reset.noted = good;
    return good;
}

/* A key that the node lacks is gone only if the node has seen the write behind its row. Answers
 * with the versions for which it cannot tell. No sink writes versions of any other form. */
static bool replica_prove(struct sink *sink, json_t *versions)
{
    struct json_buffer line = {.data = NULL};
    char *resets = NULL;
    const bool alone = replica_is_alone(sink);
    bool good = connector_load(sink->connector, REPLICA_RESETS_KEY, &resets);
    for (size_t i = json_array_size(versions); good && i-- > 0;) {
        const char *version = json_string_value(json_array_get(versions, i));
        meshsync_token token;
        if (alone || version == NULL ||
            (strncmp(version, "reset-", 6) == 0 || strncmp(version, "retry-", 6) == 0
                 ? resets != NULL && strstr(resets, version) != NULL
                 : meshsync_token_parse(version, &token, NULL) != MESHSYNC_OK ||
                       replica_has(sink, version))) {
            (void)json_array_remove(versions, i);
        }
    }
    json_buffer_text(&line, "{\"unproven\":");
    json_buffer_take(&line, json_incref(versions));
    json_buffer_text(&line, "}\n");
    good = good && (line.failed ? connector_retry(sink->connector, "out of memory")
                                : connector_send(sink->connector, line.data, line.len));
    free(line.data);
    free(resets);
    return good;
}

/* For unknown versions, a sync permits writes, and replica_prove() decides about deletes. */
static bool replica_has_earlier(const struct sink *sink, const char *words)
{
    meshsync_space *space = sink->connector->space;
    meshsync_catch_up state = {.size = sizeof state};
    if (replica_is_alone(sink)) {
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

void sink_replica_review(struct sink *sink)
{
    struct sink_replica *replica = &sink->replica;
    const char *node = NULL;
    json_t *version = NULL;
    void *next = NULL;
    char text[sizeof replica->problem];
    (void)snprintf(text, sizeof text, "%s",
                   replica->problem[0] != '\0' ? replica->problem : sink->turns.problem);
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
                           "' from the sink's ledger (without a ledger, set unproven_rows = "
                           "delete) and restart the connector",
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
    sink_reset_close(sink);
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

/* Whether the receiver lacks what it has acknowledged. `own` is its version of this node. */
static bool replica_has_lost(const struct sink *sink, const char *own)
{
    meshsync_version_position position = {.size = sizeof position};
    const uint64_t written = sink->replica.durable ? sink->acked.written_lsn : 0;
    if (own == NULL || *own == '\0') {
        return written > 0 || (own == NULL && sink->replica.holds);
    }
    return meshsync_version_locate(sink->connector->space, own, NULL, 0, &position, NULL) ==
               MESHSYNC_OK &&
           position.last < written;
}

/* With many spaces, a node cannot compare its state with another's, so it never takes over. */
static bool replica_greet_spaces(struct sink *sink, json_t *versions)
{
    static const char answer[] = "{\"replica\":true}\n";
    struct sink_replica *replica = &sink->replica;
    sink->turns.serial = strtoull(json_text_at(versions, replica->self), NULL, 10);
    (void)json_object_del(versions, replica->self);
    (void)json_object_del(versions, REPLICA_EARLIER); /* replica_prove() protects their rows. */
    if (json_object_size(versions) > 0) {
        return connector_fail(
            sink->connector,
            "node %.16s has written these tables; once this node has all its data, delete that "
            "node from the sink's ledger and resync the connector",
            json_object_iter_key(json_object_iter(versions)));
    }
    if (sink->turns.serial < sink->turns.receipt) {
        return connector_resync(sink->connector, "the receiver has lost rows that it acknowledged");
    }
    json_decref(replica->missing);
    replica->missing = json_incref(versions);
    replica->problem[0] = '\0';
    return connector_send(sink->connector, answer, strlen(answer));
}

static bool replica_greet(struct sink *sink, json_t *versions)
{
    struct sink_replica *replica = &sink->replica;
    struct connector *connector = sink->connector;
    uint8_t id[MESHSYNC_NODE_ID_BYTES] = {0};
    (void)meshsync_node_id(connector->node, id);
    meshsync_hex_format(id, sizeof id, replica->self);
    replica_rewind(sink);
    if (sink->settings->many_spaces) {
        return replica_greet_spaces(sink, versions);
    }
    if (!replica_load(sink)) {
        return false;
    }
    const meshsync_cursor cursor = sink->acked.cursor;
    if (sink->acked.phase != SINK_BEGIN &&
        replica_has_lost(sink, json_string_value(json_object_get(versions, replica->self)))) {
        connector_log(connector, MESHSYNC_LOG_WARN,
                      "resetting: the receiver has lost rows that it acknowledged");
        if (!sink_reset_begin(sink, &cursor)) {
            return false;
        }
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
    sink_replica_review(sink);
    /* The changes of a failed owner, or those that a power failure took, may never arrive. */
    const size_t excused = (size_t)(feeds && json_object_get(versions, replica->self) != NULL) +
                           (size_t)(feeds && json_object_get(versions, REPLICA_EARLIER) != NULL);
    replica->paused = json_object_size(versions) > excused && sink->settings->nodes.count < 2 &&
                      !sink->settings->start_now;
    sink_replica_review(sink);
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
    /* With many spaces, a letter would be filed under whichever space has its turn. */
    const bool many = sink->settings->many_spaces;
    const size_t count = many ? 0 : json_array_size(letters);
    bool good = count <= replica->letters || replica_save_held(sink, true, count);
    for (size_t i = 0; good && i < replica->letters; i++) {
        char id[32];
        (void)snprintf(id, sizeof id, "held-%zu", i);
        good = i < count ? replica_letter(sink, id, json_array_get(letters, i))
                         : connector_delivered(sink->connector, &(struct dead_letter){.id = id});
    }
    if (!pending || replica->pending_ms == 0) {
        replica->pending_ms = pending ? local_now_us() / 1000 : 0;
    }
    (void)snprintf(replica->problem, sizeof replica->problem, "%s", problem != NULL ? problem : "");
    if (many) {
        const json_t *first = json_array_get(letters, 0);
        replica->holds = pending || first != NULL;
        if (first != NULL && replica->problem[0] == '\0') {
            (void)snprintf(replica->problem, sizeof replica->problem,
                           "the sink's ledger holds rows that cannot be applied yet: %s",
                           json_text_at(first, "reason"));
        }
        return true;
    }
    return good && replica_save_held(sink, pending || count > 0, count);
}

bool sink_replica_answer(struct sink *sink, const json_t *line, bool *good)
{
    json_t *versions = json_object_get(line, "replica");
    const json_t *held = json_object_get(line, "held");
    const char *waiting = json_string_value(json_object_get(line, "waiting"));
    if (json_is_object(versions)) {
        sink->replica.durable = json_is_true(json_object_get(line, "durable"));
        *good = replica_greet(sink, versions);
    } else if (json_is_object(held) && sink->replica.missing != NULL) {
        *good = replica_hold(sink, held);
    } else if (json_is_array(json_object_get(line, "unproven"))) {
        *good = replica_prove(sink, json_object_get(line, "unproven"));
    } else if (waiting != NULL) {
        (void)snprintf(sink->replica.problem, sizeof sink->replica.problem, "%s", waiting);
        sink_replica_review(sink);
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
    sink_replica_review(sink);
    return !replica->unswept || json_object_size(replica->missing) > 0 ||
           connector_resync(sink->connector, "this node has caught up with the receiver");
}

bool sink_replica_flush(struct sink *sink)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX] = "";
    char line[sizeof version + 32];
    meshsync_token token;
    if (sink->acked.phase != SINK_FEED && !sink->reset.noted && !replica_note_reset(sink)) {
        return false;
    }
    if (sink->settings->many_spaces) {
        (void)snprintf(line, sizeof line, "{\"flush\":true,\"version\":\"%" PRIu64 "\"}\n",
                       ++sink->turns.serial);
        return connector_send(sink->connector, line, strlen(line));
    }
    /* The receiver must keep an earlier version of this node until the node has it again. */
    if (json_object_get(sink->replica.missing, sink->replica.self) == NULL) {
        if (!sink_check(sink, meshsync_space_version(sink->connector->space, &token,
                                                     &sink->values.reading.error))) {
            return false;
        }
        meshsync_token_format(&token, version);
    }
    if (sink->acked.phase != SINK_FEED) {
        meshsync_version_position position = {.size = sizeof position};
        const bool found = sink->replica.durable && *version != '\0' &&
                           meshsync_version_locate(sink->connector->space, version, NULL, 0,
                                                   &position, NULL) == MESHSYNC_OK;
        sink->replica.reset_lsn = found ? position.first : 0;
    }
    (void)snprintf(line, sizeof line, "{\"flush\":true,\"version\":\"%s\"}\n", version);
    return connector_send(sink->connector, line, strlen(line));
}
