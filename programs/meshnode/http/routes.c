/* SPDX-License-Identifier: Apache-2.0 */
/* The routes of the HTTP API. */
#include "http/routes.h"

#include <string.h>

#include "http/counts.h"
#include "http/pushed.h"

#define ROUTE(method, path) method, path, method " " path
#define SPACE "/v1/spaces/{space}"
#define COLLECTION SPACE "/collections/{collection}"
#define CONNECTOR SPACE "/connectors/{connector}"
#define WRITE_OPTIONS                                                                              \
    CLI_OPT_ACK, CLI_OPT_TIMEOUT, CLI_OPT_WHY, CLI_OPT_JOB, CLI_OPT_RUN, CLI_OPT_INPUT

enum {
    ROUTE_ENTRY = ROUTE_FIELD | ROUTE_CONDITION,
    ROUTE_READS = ROUTE_LIST | ROUTE_AFTER,
    ROUTE_PROFILES = ROUTE_SCOPED | ROUTE_AFTER | ROUTE_WAITS
};

const struct http_route http_routes[] = {
    {ROUTE("GET", COLLECTION "/keys/{key}"), "get", "Read a register, row, counter, map or set",
     "get", "get mget mget-field", TOKEN_READ, ROUTE_ENTRY | ROUTE_AFTER | ROUTE_MAY_LIST,
     CLI_OPTIONS(CLI_OPT_AT)},
    {ROUTE("PUT", COLLECTION "/keys/{key}"), "put", "Write a register, a row or a field of a map",
     "put", "write", TOKEN_WRITE, ROUTE_ENTRY | ROUTE_BODY,
     CLI_OPTIONS(WRITE_OPTIONS, CLI_OPT_TTL, CLI_OPT_CONTEXT, CLI_OPT_UPDATE, CLI_OPT_VALUE_TYPE)},
    {ROUTE("DELETE", COLLECTION "/keys/{key}"), "delete", "Delete a key or a field of a map", "del",
     "write", TOKEN_WRITE, ROUTE_ENTRY, CLI_OPTIONS(WRITE_OPTIONS, CLI_OPT_CONTEXT, CLI_OPT_MASS)},
    {ROUTE("GET", COLLECTION "/keys"), "scan", "List keys and values in key order", "scan", "scan",
     TOKEN_READ, ROUTE_READS,
     CLI_OPTIONS(CLI_OPT_PREFIX, CLI_OPT_FROM_KEY, CLI_OPT_LIMIT, CLI_OPT_REVERSE, CLI_OPT_AT)},
    {ROUTE("GET", COLLECTION "/history/{key}"), "history",
     "List the changes of a key, newest first", "history", "history", TOKEN_READ,
     ROUTE_READS | ROUTE_FIELD, CLI_OPTIONS(CLI_OPT_LIMIT)},
    {ROUTE("GET", COLLECTION "/files/{key}"), "download", "Read the bytes of a file or value",
     "get", "", TOKEN_READ, ROUTE_ENTRY | ROUTE_FILE | ROUTE_BY_ID | ROUTE_AFTER | ROUTE_WAITS,
     CLI_OPTIONS(CLI_OPT_AT)},
    {ROUTE("PUT", COLLECTION "/files/{key}"), "upload", "Store a file of any size", "put", "write",
     TOKEN_WRITE, ROUTE_ENTRY | ROUTE_FILE | ROUTE_BODY | ROUTE_WAITS,
     CLI_OPTIONS(WRITE_OPTIONS, CLI_OPT_TTL, CLI_OPT_CONTEXT, CLI_OPT_BASE)},
    {ROUTE("DELETE", COLLECTION "/files/{key}"), "deleteFile", "Delete a file", "del", "write",
     TOKEN_WRITE, ROUTE_ENTRY, CLI_OPTIONS(WRITE_OPTIONS, CLI_OPT_CONTEXT, CLI_OPT_MASS)},
    {ROUTE("PUT", COLLECTION "/texts/{key}"), "putText", "Edit a text, or resolve its conflicts",
     "text", "write", TOKEN_WRITE, ROUTE_BODY | ROUTE_TEXT,
     CLI_OPTIONS(WRITE_OPTIONS, CLI_OPT_BASE_VERSION, CLI_OPT_MASS)},
    {ROUTE("GET", COLLECTION "/content/{key}"), "holders", "Show which nodes have a file",
     "content info", "content-info-key", TOKEN_READ, ROUTE_AFTER | ROUTE_WAITS,
     CLI_OPTIONS(CLI_OPT_AT)},
    {ROUTE("PUT", COLLECTION), "putCollection",
     "Create a collection or table, or change its settings", "collection", "collection",
     TOKEN_ADMIN, 0,
     CLI_OPTIONS(CLI_OPT_TYPE, CLI_OPT_VIEW, CLI_OPT_PRIORITY, CLI_OPT_GUARD, CLI_OPT_TTL,
                 CLI_OPT_RETENTION, CLI_OPT_COLUMNS, CLI_OPT_TYPED_KEY, CLI_OPT_BY_COLUMN,
                 CLI_OPT_WIDEN)},
    {ROUTE("POST", SPACE "/txn"), "txn", "Apply operations as one transaction", "txn", "txn",
     TOKEN_WRITE, ROUTE_BODY, CLI_OPTIONS(WRITE_OPTIONS, CLI_OPT_TTL, CLI_OPT_MASS)},
    {ROUTE("POST", SPACE "/sql"), "sql", "Run a read-only SQL query", "sql", "sql", TOKEN_READ,
     ROUTE_QUERY | ROUTE_BODY | ROUTE_AFTER | ROUTE_WAITS,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_SPACES, CLI_OPT_ROW_BY_ROW)},
    {ROUTE("GET", SPACE "/events"), "events", "Follow local and remote writes", "watch", "watch",
     TOKEN_READ, ROUTE_EVENTS | ROUTE_WAITS,
     CLI_OPTIONS(CLI_OPT_FROM_CURSOR, CLI_OPT_COLLECTION, CLI_OPT_LIMIT)},
    {ROUTE("GET", SPACE "/collections"), "collections", "List the collections", "collection list",
     "collection", TOKEN_READ, ROUTE_READS, NULL},
    {ROUTE("GET", SPACE "/counts"), "counts", "Count the keys and files of each collection",
     "counts", "counts", TOKEN_READ, ROUTE_READS, CLI_OPTIONS(CLI_OPT_AT)},
    {ROUTE("GET", SPACE "/conflicts"), "conflicts", "List the keys that have concurrent values",
     "conflicts", "conflicts", TOKEN_READ, ROUTE_READS, CLI_OPTIONS(CLI_OPT_AT)},
    {ROUTE("GET", SPACE "/diff"), "diff", "List the differences between two versions", "diff",
     "diff", TOKEN_READ, ROUTE_READS | ROUTE_VERSIONS,
     CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_PREFIX)},
    {ROUTE("GET", SPACE "/versions"), "versions",
     "List the versions of a pushed path, newest first", "versions", "path-version", TOKEN_READ,
     ROUTE_READS | ROUTE_SCOPED, CLI_OPTIONS(CLI_OPT_COLLECTION)},
    {ROUTE("GET", SPACE "/version-diff"), "versionDiff",
     "List the files that differ between two versions of a pushed path", "versions diff",
     "path-file", TOKEN_READ, ROUTE_READS | ROUTE_SCOPED | ROUTE_PUSHED,
     CLI_OPTIONS(CLI_OPT_COLLECTION)},
    {ROUTE("GET", COLLECTION "/lineage"), "lineage",
     "Show a collection's sources, or what was made from it", "lineage", "lineage", TOKEN_READ,
     ROUTE_AFTER | ROUTE_WAITS,
     CLI_OPTIONS(CLI_OPT_UPSTREAM, CLI_OPT_AT, CLI_OPT_DOWNSTREAM, CLI_OPT_SINCE_VERSION)},
    {ROUTE("GET", COLLECTION "/quarantine"), "quarantine", "List the values that break the rules",
     "quarantine", "quarantine", TOKEN_READ, ROUTE_READS, CLI_OPTIONS(CLI_OPT_AT)},
    {ROUTE("GET", SPACE "/profile"), "profile", "Get the statistics of each column", "profile",
     "profile", TOKEN_READ, ROUTE_PROFILES | ROUTE_SOURCE, CLI_OPTIONS(CLI_OPT_ONLY_COLUMNS)},
    {ROUTE("GET", SPACE "/drift"), "drift", "Compare the distributions of two sources", "drift",
     "drift", TOKEN_READ, ROUTE_PROFILES | ROUTE_SOURCES,
     CLI_OPTIONS(CLI_OPT_ONLY_COLUMNS, CLI_OPT_THRESHOLD, CLI_OPT_EMBEDDINGS, CLI_OPT_JUDGE_ALL)},
    {ROUTE("GET", SPACE "/rollouts/{name}"), "rollout", "Show the roll-out of an alias", "rollout",
     "rollout", TOKEN_READ, ROUTE_AFTER, NULL},
    {ROUTE("GET", SPACE "/digest"), "digest", "Get a digest of the data", "digest", "digest",
     TOKEN_READ, ROUTE_AFTER, NULL},
    {ROUTE("GET", SPACE "/tags"), "tags", "List the tags", "tag", "tag", TOKEN_READ, ROUTE_READS,
     CLI_OPTIONS(CLI_OPT_COLLECTION)},
    {ROUTE("PUT", SPACE "/tags/{name}"), "putTag", "Tag a version, or move an alias", "tag",
     "write", TOKEN_ADMIN, 0,
     CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_NOTE, CLI_OPT_ALIAS_OF, CLI_OPT_TAG_ANYWAY,
                 CLI_OPT_COLLECTION)},
    {ROUTE("GET", SPACE "/wait"), "wait", "Wait until a version has reached this node or its peers",
     "wait", "wait", TOKEN_READ, ROUTE_WAITS,
     CLI_OPTIONS(CLI_OPT_VERSION, CLI_OPT_PEERS, CLI_OPT_AGREED, CLI_OPT_CONTENT,
                 CLI_OPT_NO_CONTENT, CLI_OPT_TIMEOUT)},
    {ROUTE("GET", SPACE "/devices"), "devices", "List the devices with their names and permissions",
     "access", "access", TOKEN_READ, ROUTE_READS, NULL},
    {ROUTE("GET", SPACE "/content"), "content", "Show the stored files and the transfers",
     "content info", "content-info", TOKEN_READ, 0, NULL},
    {ROUTE("GET", SPACE "/folders"), "folders", "Show the synced folders", "folder status",
     "folder-status", TOKEN_READ, 0, CLI_OPTIONS(CLI_OPT_COLLECTION, CLI_OPT_LIST)},
    {ROUTE("GET", SPACE "/connectors"), "connectors", "List the sources and sinks",
     "connector list", "connector-list", TOKEN_READ, ROUTE_SCOPED | ROUTE_LIST, NULL},
    {ROUTE("GET", CONNECTOR "/dead-letters"), "deadLetters", "List the rejected messages",
     "connector dead-letters", "connector-dead-letters", TOKEN_ADMIN, ROUTE_SCOPED | ROUTE_LIST,
     NULL},
    {ROUTE("DELETE", CONNECTOR "/dead-letters"), "discardDeadLetters",
     "Delete the rejected messages", "connector discard", "connector-discard", TOKEN_ADMIN,
     ROUTE_SCOPED, NULL},
    {ROUTE("POST", CONNECTOR "/restart"), "restartConnector", "Restart a connector",
     "connector restart", "connector-request", TOKEN_ADMIN, ROUTE_SCOPED, NULL},
    {ROUTE("POST", CONNECTOR "/resync"), "resyncConnector", "Make a connector start over",
     "connector resync", "connector-request", TOKEN_ADMIN, ROUTE_SCOPED, NULL},
    {ROUTE("POST", CONNECTOR "/skip"), "skipConnector", "Skip what holds a connector up",
     "connector skip", "connector-request", TOKEN_ADMIN, ROUTE_SCOPED, NULL},
    {ROUTE("POST", CONNECTOR "/retry"), "retryConnector", "Retry the dead letters",
     "connector retry", "connector-request", TOKEN_ADMIN, ROUTE_SCOPED, NULL},
    {ROUTE("GET", SPACE "/doctor"), "spaceDoctor", "Explain why a space is not in sync", "doctor",
     "doctor", TOKEN_READ, 0, NULL},
    {ROUTE("GET", SPACE "/survey"), "lastSurvey", "Get the stored answers to earlier surveys",
     "survey", "survey", TOKEN_READ, ROUTE_CACHED, NULL},
    {ROUTE("POST", SPACE "/survey"), "survey", "Ask all nodes for their state", "survey", "survey",
     TOKEN_READ, ROUTE_WAITS, CLI_OPTIONS(CLI_OPT_TIMEOUT)},
    {ROUTE("GET", SPACE), "space", "Show a space", "space info", "space-info", TOKEN_READ,
     ROUTE_AFTER, NULL},
    {ROUTE("GET", "/v1/spaces"), "spaces", "List the spaces that the token may use", "space list",
     "space-list", TOKEN_READ, ROUTE_LIST, NULL},
    {ROUTE("GET", "/v1/status"), "status", "Show the node's spaces, statistics and peers", "status",
     "status", TOKEN_READ, 0, NULL},
    {ROUTE("GET", "/v1/peers"), "peers", "List the peers", "peers", "peers", TOKEN_READ, ROUTE_LIST,
     NULL},
    {ROUTE("GET", "/v1/nodes"), "nodes", "List the nodes of the mesh", "nodes", "nodes", TOKEN_READ,
     ROUTE_LIST, NULL},
    {ROUTE("GET", "/v1/doctor"), "doctor", "Explain why the node is not in sync", "doctor",
     "doctor", TOKEN_READ, 0, NULL},
    {.method = NULL},
};

bool http_route_matches(const struct http_route *route, const struct http_target *target)
{
    const char *at = route->path;
    for (size_t i = 0; i < target->segments_count; i++) {
        const struct http_text *segment = &target->segments[i];
        if (*at++ != '/') {
            return false;
        }
        const size_t len = strcspn(at, "/");
        if (*at == '{' ? segment->len == 0 && i + 1 < HTTP_SEGMENTS_MAX
                       : len != segment->len || memcmp(at, segment->data, len) != 0) {
            return false;
        }
        at += len;
    }
    return *at == '\0';
}

bool http_route_has_key(const struct http_route *route)
{
    /* The one route of S3, and that of the Hub, has no path. */
    return route->path != NULL && strstr(route->path, "{key}") != NULL;
}

const struct cli_command *http_command(const char *name)
{
    if (strcmp(name, http_counts_command.name) == 0) {
        return &http_counts_command;
    }
    for (size_t i = 0;; i++) {
        const struct cli_command *command = cli_command_at(i);
        if (command == NULL || (command->name[0] == name[0] && strcmp(command->name, name) == 0)) {
            return command != NULL ? command : http_pushed_command(name);
        }
    }
}
