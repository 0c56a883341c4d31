/* SPDX-License-Identifier: Apache-2.0 */
/* Builds this node's answer to a survey, and validates the answers of other nodes. */
#include "doctor/answer.h"

#include <sodium.h>
#include <string.h>

enum { ANSWER_WORD_BYTES_MAX = 64 }; /* Of a code or state. */

/* Peers influence some counts, which must not make the answer invalid. */
static json_int_t answer_count(uint64_t count)
{
    return count < VALUES_EXACT_MAX ? (json_int_t)count : VALUES_EXACT_MAX;
}

static json_t *answer_peer(const struct probe *probe, const struct device *device)
{
    const meshsync_space_peer *link = &device->link;
    const char *address = "";
    uint64_t rtt_us = 0;
    for (size_t i = 0; i < probe->peers_count; i++) {
        const meshsync_peer_info *peer = &probe->peers[i];
        if (peer->state >= MESHSYNC_PEER_SYNCING &&
            memcmp(peer->id, link->id, sizeof peer->id) == 0) {
            address = probe->subject->hides_addresses ? "" : peer->address;
            rtt_us = peer->rtt_us;
        }
    }
    const char *digests = link->agreement == MESHSYNC_AGREEMENT_EQUAL       ? "agree"
                          : link->agreement == MESHSYNC_AGREEMENT_DIFFERENT ? "differ"
                                                                            : "unknown";
    return json_pack(
        "{s:o,s:o,s:s,s:I,s:o,s:I,s:s,s:o}", "id", json_of_hex(link->id, sizeof link->id),
        "address", json_of_text(address), "state", device->leads ? "syncing" : "live", "rtt_us",
        answer_count(rtt_us), "lag",
        link->lag_changes != UINT64_MAX ? json_integer(answer_count(link->lag_changes))
                                        : json_null(),
        "behind", answer_count(link->behind_changes), "digests", digests, "clock_offset_ms",
        link->has_clock != 0 ? json_integer(link->clock_offset_ms) : json_null());
}

/* Lists the first collections, and hashes all that have data. Returns their number. */
static uint32_t answer_collections(struct probe *probe, json_t *list,
                                   uint8_t digest[MESHSYNC_DIGEST_BYTES])
{
    meshsync_collection_info info = {.size = sizeof info};
    crypto_generichash_state hash;
    uint32_t count = 0;
    (void)crypto_generichash_init(&hash, NULL, 0, MESHSYNC_DIGEST_BYTES);
    for (; probe_ok(probe, meshsync_collection_at(probe->space, count, &info, &probe->error));
         count++) {
        if (info.entries > 0) {
            (void)crypto_generichash_update(&hash, (const uint8_t *)info.name,
                                            strlen(info.name) + 1);
            (void)crypto_generichash_update(&hash, info.digest, sizeof info.digest);
        }
        if (count < ANSWER_ITEMS_MAX) {
            report_append(probe->report, list,
                          json_pack("{s:s,s:I,s:o}", "name", info.name, "entries",
                                    answer_count(info.entries), "digest",
                                    json_of_hex(info.digest, sizeof info.digest)));
        }
    }
    (void)crypto_generichash_final(&hash, digest, MESHSYNC_DIGEST_BYTES);
    return count;
}

json_t *answer_new(struct probe *probe)
{
    uint8_t digest[MESHSYNC_DIGEST_BYTES];
    json_t *collections = json_array();
    json_t *peers = json_array();
    const bool truncated = answer_collections(probe, collections, digest) > ANSWER_ITEMS_MAX ||
                           probe->connected_count > ANSWER_ITEMS_MAX;
    for (size_t i = 0; i < probe->devices_count && json_array_size(peers) < ANSWER_ITEMS_MAX; i++) {
        if (probe->devices[i].connected) {
            report_append(probe->report, peers, answer_peer(probe, &probe->devices[i]));
        }
    }
    const meshsync_content_status *files = &probe->contents;
    const bool knows_files = files->size != 0 && files->stall != MESHSYNC_STALL_INDEXING;
    json_t *answer =
        json_pack("{s:I,s:s,s:o,s:I,s:o,s:o,s:b,s:b,s:o,s:o,s:O}", "time_ms",
                  answer_count(probe_age_ms(0)), "release", meshsync_version(), "version",
                  probe->version.len > 0 ? json_of_token(&probe->version) : json_null(), "changes",
                  answer_count(probe->info.changes), "digest", json_of_hex(digest, sizeof digest),
                  "missing_files",
                  knows_files ? json_integer(answer_count(files->missing_count)) : json_null(),
                  "no_room", files->stall == MESHSYNC_STALL_NO_SPACE, "truncated", truncated,
                  "collections", collections, "peers", peers, "findings", probe->report->findings);
    if (answer == NULL) {
        report_fail(probe->report, MESHSYNC_E_NO_MEMORY, NULL);
    }
    return answer;
}

json_t *answer_blank(void)
{
    return json_pack("{s:n,s:n,s:n,s:n,s:n,s:n,s:b,s:b,s:[],s:[],s:[]}", "time_ms", "release",
                     "version", "changes", "digest", "missing_files", "no_room", false, "truncated",
                     false, "collections", "peers", "findings");
}

/* ---- The stored form ---- */

enum member_type {
    MEMBER_COUNT,
    MEMBER_INTEGER,
    MEMBER_BOOLEAN,
    MEMBER_TEXT,
    MEMBER_WORD,
    MEMBER_HEX, /* A node id or a digest. */
    MEMBER_TEXTS
};

/* A list of these ends with a NULL name. */
struct member {
    const char *name;
    enum member_type type;
    bool nullable;
};

static const struct member answer_members[] = {{"time_ms", MEMBER_COUNT, false},
                                               {"release", MEMBER_TEXT, false},
                                               {"version", MEMBER_TEXT, true},
                                               {"changes", MEMBER_COUNT, false},
                                               {"digest", MEMBER_HEX, false},
                                               {"truncated", MEMBER_BOOLEAN, false},
                                               {.name = NULL}};
/* The answers of releases before 0.6 lack these. */
static const struct member file_members[] = {
    {"missing_files", MEMBER_COUNT, true}, {"no_room", MEMBER_BOOLEAN, false}, {.name = NULL}};
static const struct member collection_members[] = {{"name", MEMBER_TEXT, false},
                                                   {"entries", MEMBER_COUNT, false},
                                                   {"digest", MEMBER_HEX, false},
                                                   {.name = NULL}};
static const struct member peer_members[] = {{"id", MEMBER_HEX, false},
                                             {"address", MEMBER_TEXT, false},
                                             {"state", MEMBER_WORD, false},
                                             {"rtt_us", MEMBER_COUNT, false},
                                             {"lag", MEMBER_COUNT, true},
                                             {"behind", MEMBER_COUNT, false},
                                             {"digests", MEMBER_WORD, false},
                                             {"clock_offset_ms", MEMBER_INTEGER, true},
                                             {.name = NULL}};
static const struct member finding_members[] = {{"code", MEMBER_WORD, false},
                                                {"peer", MEMBER_HEX, true},
                                                {"summary", MEMBER_TEXT, false},
                                                {"evidence", MEMBER_TEXTS, false},
                                                {.name = NULL}};

static bool answer_is_text(const json_t *value)
{
    return json_is_string(value) && json_string_length(value) < PATH_MAX;
}

static bool answer_has_type(const json_t *value, enum member_type type)
{
    const char *text = json_is_string(value) ? json_string_value(value) : "";
    const size_t len = strlen(text);
    size_t texts = 0;
    switch (type) {
    case MEMBER_COUNT:
        return json_is_integer(value) && json_integer_value(value) >= 0 &&
               json_integer_value(value) <= VALUES_EXACT_MAX;
    case MEMBER_INTEGER: return json_is_integer(value);
    case MEMBER_BOOLEAN: return json_is_boolean(value);
    case MEMBER_TEXT: return answer_is_text(value);
    case MEMBER_WORD:
        return len > 0 && len <= ANSWER_WORD_BYTES_MAX &&
               strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-") == len;
    case MEMBER_HEX:
        return len == (size_t)2 * MESHSYNC_NODE_ID_BYTES && strspn(text, "0123456789abcdef") == len;
    case MEMBER_TEXTS:
        while (texts < ANSWER_EVIDENCE_MAX && answer_is_text(json_array_get(value, texts))) {
            texts++;
        }
        return json_is_array(value) && texts == json_array_size(value);
    }
    return false;
}

/* Returns an object with only the given members, or NULL if one is missing or malformed. */
static json_t *answer_pick(const json_t *object, const struct member *members)
{
    json_t *copy = json_object();
    for (; members->name != NULL; members++) {
        json_t *value = json_object_get(object, members->name);
        const bool valid =
            json_is_null(value) ? members->nullable : answer_has_type(value, members->type);
        if (!valid || json_object_set(copy, members->name, value) != 0) {
            json_decref(copy);
            return NULL;
        }
    }
    return copy;
}

/* Copies up to `max` objects of the list `name`, and marks the answer if there are more. */
static bool answer_pick_list(const json_t *from, const char *name, const struct member *members,
                             size_t max, json_t *to)
{
    const json_t *items = json_object_get(from, name);
    json_t *list = json_array();
    bool good = json_put(to, name, list) && json_is_array(items);
    for (size_t i = 0; good && i < json_array_size(items) && i < max; i++) {
        good = json_array_append_new(list, answer_pick(json_array_get(items, i), members)) == 0;
    }
    return good && (json_array_size(items) <= max || json_put(to, "truncated", json_true()));
}

static json_t *answer_pick_all(const json_t *from)
{
    json_t *to = answer_pick(from, answer_members);
    json_t *files = json_object_get(from, "missing_files") != NULL
                        ? answer_pick(from, file_members)
                        : json_pack("{s:n,s:b}", "missing_files", "no_room", false);
    if (json_object_update_new(to, files) != 0 ||
        !answer_pick_list(from, "collections", collection_members, ANSWER_ITEMS_MAX, to) ||
        !answer_pick_list(from, "peers", peer_members, ANSWER_ITEMS_MAX, to) ||
        !answer_pick_list(from, "findings", finding_members, ANSWER_FINDINGS_MAX, to)) {
        json_decref(to);
        return NULL;
    }
    return to;
}

char *answer_encode(json_t *answer, const struct finding_origin *origin, uint64_t request)
{
    json_t *stored = answer_pick_all(answer);
    bool good = json_put(stored, "request", json_of_hlc(request));
    if (json_array_size(json_object_get(stored, "findings")) > 0) {
        good = good && json_put(stored, "dir", json_of_text(origin->dir)) &&
               json_put(stored, "space", json_string(origin->space));
    }
    char *text = good ? json_dumps(stored, JSON_COMPACT) : NULL;
    json_decref(stored);
    return text;
}

json_t *answer_decode(meshsync_bytes bytes, const uint8_t *node, const char *space,
                      uint64_t *request)
{
    json_t *stored = bytes.len <= ANSWER_BYTES_MAX ? json_loadb((const char *)bytes.data, bytes.len,
                                                                JSON_REJECT_DUPLICATES, NULL)
                                                   : NULL;
    json_t *answer = answer_pick_all(stored);
    json_t *findings = json_object_get(answer, "findings");
    const struct finding_origin origin = {.node = node,
                                          .dir = json_text_at(stored, "dir"),
                                          .space = space,
                                          .its_space = json_text_at(stored, "space"),
                                          .remote = true};
    const bool located = origin.dir[0] == '/' && strlen(origin.dir) < PATH_MAX &&
                         strlen(origin.its_space) <= MESHSYNC_NAME_BYTES_MAX;
    bool good = parse_u64(json_text_at(stored, "request"), UINT64_MAX, request);
    for (size_t i = 0; good && i < json_array_size(findings); i++) {
        const json_t *item = json_array_get(findings, i);
        good = located && json_array_set_new(findings, i,
                                             finding_new(&origin, json_text_at(item, "code"),
                                                         json_object_get(item, "peer"),
                                                         json_object_get(item, "summary"),
                                                         json_object_get(item, "evidence"))) == 0;
    }
    json_decref(stored);
    if (!good) {
        json_decref(answer);
        return NULL;
    }
    return answer;
}
