/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A complete node on core.h. It shares keys and values with its peers, prints their changes as they
 * arrive, and reads commands from its standard input until that ends.
 *
 *     mesh_node first 127.0.0.1:7001            # type "invite" to get a ticket
 *     mesh_node second 127.0.0.1:7002 TICKET    # later runs need no ticket
 *
 * A node accepts writes while it is offline, and remembers its peers between runs.
 */
#include <meshsync/core.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#define SPACE "mesh"
#define COLLECTION "notes"
#define COMMANDS "put KEY VALUE, get KEY, del KEY, list, invite, peer ADDRESS, wait"

enum { WAIT_MS = 30000, TICKET_LIFE_S = 3600, LINE_BYTES_MAX = 65536 };

/* Prints one line with a single call, so that the lines of two threads do not mix. */
static void print_value(const char *label, meshsync_bytes path, const meshsync_value *value,
                        const char *remark)
{
    uint8_t key[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    if (meshsync_entry_part(path, 0, key, &len) != MESHSYNC_OK) {
        return;
    }
    if (value == NULL) {
        printf("%s%.*s was deleted\n", label, (int)len, (const char *)key);
    } else if (value->type == MESHSYNC_VALUE_STRING) {
        printf("%s%.*s = %.*s%s\n", label, (int)len, (const char *)key, (int)value->bytes.len,
               (const char *)value->bytes.data, remark);
    } else {
        printf("%s%.*s is not text%s\n", label, (int)len, (const char *)key, remark);
    }
}

/* Concurrent writes of a key are all kept until the next put. Every node shows the same one. */
static void print_entry(const meshsync_entry *entry)
{
    print_value("", entry->key, &entry->value, entry->siblings_count > 1 ? " (conflict)" : "");
}

/* Runs on the network thread, so it must not wait for the node. */
static void on_change(void *user, meshsync_node *node, const meshsync_event *event)
{
    (void)user;
    (void)node;
    if (!event->local && event->type == MESHSYNC_EVENT_PUT) {
        print_value("peer: ", event->key, &event->value, "");
    } else if (!event->local && event->type == MESHSYNC_EVENT_DELETE) {
        print_value("peer: ", event->key, NULL, "");
    }
}

static meshsync_status print_key(meshsync_space *space, const char *name, meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of(name);
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_get(snapshot, COLLECTION, &(meshsync_path){&key, 1}, &entry, error);
    if (status == MESHSYNC_OK) {
        print_entry(&entry); /* The entry borrows from the snapshot. */
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

static meshsync_status print_all(meshsync_space *space, meshsync_error *error)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_scan_open(snapshot, COLLECTION, NULL, &scan, error);
    while (status == MESHSYNC_OK) {
        status = meshsync_scan_next(scan, &entry, error);
        if (status == MESHSYNC_OK) {
            print_entry(&entry);
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Anyone who has the ticket can join, so it expires soon. */
static meshsync_status print_ticket(meshsync_space *space, meshsync_error *error)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    const uint64_t expires_ms = ((uint64_t)time(NULL) + TICKET_LIFE_S) * 1000;
    const meshsync_status status = meshsync_space_invite(space, expires_ms, ticket, error);
    if (status == MESHSYNC_OK) {
        printf("%s\n", ticket);
    }
    return status;
}

/* Ends the first word of *rest, and moves *rest past it. */
static char *take_word(char **rest)
{
    char *word = *rest + strspn(*rest, " ");
    char *end = word + strcspn(word, " ");
    *rest = *end != '\0' ? end + 1 : end;
    *end = '\0';
    return word;
}

static meshsync_status execute(meshsync_space *space, char *line, meshsync_error *error)
{
    const char *command = take_word(&line);
    const char *argument = take_word(&line);
    const bool has_argument = argument[0] != '\0';
    if (strcmp(command, "put") == 0 && has_argument) {
        const meshsync_value value = meshsync_value_string(line);
        return meshsync_put(space, COLLECTION, meshsync_bytes_of(argument), &value, NULL, error);
    }
    if (strcmp(command, "del") == 0 && has_argument && line[0] == '\0') {
        return meshsync_delete(space, COLLECTION, meshsync_bytes_of(argument), NULL, error);
    }
    if (strcmp(command, "get") == 0 && has_argument && line[0] == '\0') {
        return print_key(space, argument, error);
    }
    if (strcmp(command, "peer") == 0 && has_argument) {
        return meshsync_peer_add(meshsync_space_node(space), argument, error);
    }
    if (strcmp(command, "list") == 0) {
        return print_all(space, error);
    }
    if (strcmp(command, "invite") == 0) {
        return print_ticket(space, error);
    }
    if (strcmp(command, "wait") == 0) { /* Until a peer has stored all that this node has. */
        return meshsync_wait(space, NULL, 1, WAIT_MS, error);
    }
    (void)snprintf(error->message, sizeof error->message, "the commands are: " COMMANDS);
    return MESHSYNC_E_INVALID;
}

/* Answers each line with "ok" or "error". Returns false if any command failed. */
static bool serve(meshsync_space *space)
{
    char line[LINE_BYTES_MAX];
    bool all_succeeded = true;
    while (fgets(line, sizeof line, stdin) != NULL) {
        meshsync_error error = {.status = MESHSYNC_OK};
        if (strchr(line, '\n') == NULL && !feof(stdin)) {
            printf("error: a line must be text of less than %d bytes\n", LINE_BYTES_MAX);
            return false;
        }
        line[strcspn(line, "\r\n")] = '\0';
        if (execute(space, line, &error) == MESHSYNC_OK) {
            printf("ok\n");
        } else {
            printf("error: %s\n", error.message);
            all_succeeded = false;
        }
    }
    return all_succeeded && !ferror(stdin);
}

static meshsync_status open_node(const char *folder, const char *address, meshsync_node **node,
                                 meshsync_error *error)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    meshsync_status status = meshsync_node_open(&options, node, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(*node, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_node_listen(*node, address, NULL, error);
    }
    return status;
}

/* Joins the ticket's space. Without a ticket, opens the node's space or creates it. */
static meshsync_status open_space(meshsync_node *node, const char *ticket, meshsync_space **space,
                                  meshsync_error *error)
{
    meshsync_status status = ticket != NULL ? meshsync_space_join(node, ticket, SPACE, space, error)
                                            : meshsync_space_find(node, SPACE, space, error);
    if (status == MESHSYNC_OK && ticket != NULL) {
        status = meshsync_space_wait_synced(*space, WAIT_MS, error);
    } else if (status == MESHSYNC_E_NOT_FOUND && ticket == NULL) {
        status = meshsync_space_create(node, SPACE, space, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_ensure(*space, COLLECTION, MESHSYNC_REGISTER,
                                            MESHSYNC_VIEW_LWW, NULL, 0, error);
    }
    return status;
}

int main(int argc, char **argv)
{
    const meshsync_feed_options feed = {
        .size = sizeof feed, .collection = COLLECTION, .from_now = 1};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_watch *watch = NULL;
    if (argc != 3 && argc != 4) {
        fprintf(stderr, "usage: mesh_node FOLDER HOST:PORT [TICKET]\ncommands: " COMMANDS "\n");
        return 2;
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    meshsync_status status = open_node(argv[1], argv[2], &node, &error);
    if (status == MESHSYNC_OK) {
        status = open_space(node, argc == 4 ? argv[3] : NULL, &space, &error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_watch_start(space, &feed, on_change, NULL, &watch, &error);
    }
    if (status != MESHSYNC_OK) {
        fprintf(stderr, "mesh_node: %s\n", error.message);
    }
    const bool succeeded = status == MESHSYNC_OK && serve(space);
    meshsync_node_close(node); /* This also ends the watch. */
    return succeeded ? 0 : 1;
}
