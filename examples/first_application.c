/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A skeleton application with a shared task list. It opens a node, creates or joins a space, prints
 * the tasks added since its last run, and adds a task.
 * docs/tutorial/first-application.md explains each part.
 */
#include <inttypes.h>
#include <meshsync/meshsync.h>
#include <stdio.h>

enum { JOIN_MS = 10000 };

/* [space] */
/* Opens the shared space. On the first run, joins it with the ticket or else creates it. */
static meshsync_status open_shared(meshsync_node *node, const char *ticket, meshsync_space **space,
                                   meshsync_error *error)
{
    meshsync_status status = meshsync_space_find(node, "household", space, error);
    if (status == MESHSYNC_E_NOT_FOUND && ticket != NULL) {
        status = meshsync_space_join(node, ticket, "household", space, error);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_space_create(node, "household", space, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_space_wait_synced(*space, JOIN_MS, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_ensure(*space, "tasks", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                            NULL, 0, error);
    }
    return status;
}
/* [space end] */

/* Opens a private space for this device's own state. No other device is invited to it. */
static meshsync_status open_own(meshsync_node *node, meshsync_space **space, meshsync_error *error)
{
    meshsync_status status = meshsync_space_find(node, "this device", space, error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_space_create(node, "this device", space, error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_collection_ensure(*space, "state", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                            NULL, 0, error);
    }
    return status;
}

static meshsync_status load_cursor(meshsync_space *own, meshsync_cursor *cursor,
                                   meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of("cursor");
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    *cursor = (meshsync_cursor){.len = 0}; /* An empty cursor starts at the first change. */
    meshsync_status status = meshsync_snapshot_open(own, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = meshsync_get(snapshot, "state", &(meshsync_path){&key, 1}, &entry, error);
    if (status == MESHSYNC_OK) {
        (void)snprintf(text, sizeof text, "%.*s", (int)entry.value.bytes.len,
                       (const char *)entry.value.bytes.data);
        status = meshsync_cursor_parse(text, cursor, error);
    }
    meshsync_snapshot_close(snapshot);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status save_cursor(meshsync_space *own, const meshsync_cursor *cursor,
                                   meshsync_error *error)
{
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_cursor_format(cursor, text);
    const meshsync_value value = meshsync_value_string(text);
    return meshsync_put(own, "state", meshsync_bytes_of("cursor"), &value, NULL, error);
}

/* [catch_up] */
/* Prints the tasks that any device has written since the last run. */
static meshsync_status catch_up(meshsync_space *shared, meshsync_space *own, meshsync_error *error)
{
    meshsync_feed_options options = {.size = sizeof options, .collection = "tasks"};
    meshsync_feed *feed = NULL;
    meshsync_event event;
    meshsync_status status = load_cursor(own, &options.from, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_feed_open(shared, &options, &feed, error);
    }
    while (status == MESHSYNC_OK) {
        status = meshsync_feed_next(feed, 0, &event, error);
        if (status == MESHSYNC_OK && event.type == MESHSYNC_EVENT_PUT) {
            printf("new: %.*s, written %s\n", (int)event.value.bytes.len,
                   (const char *)event.value.bytes.data, event.local ? "here" : "elsewhere");
            options.from = event.cursor;
        }
    }
    meshsync_feed_close(feed);
    /* A timeout means that the feed has no more events for now. */
    return status == MESHSYNC_E_TIMEOUT ? save_cursor(own, &options.from, error) : status;
}
/* [catch_up end] */

static meshsync_status add_task(meshsync_space *shared, const char *task, meshsync_error *error)
{
    const meshsync_value value = meshsync_value_string(task);
    return meshsync_put(shared, "tasks", meshsync_bytes_of(task), &value, NULL, error);
}

/* [open] */
static meshsync_status open_node(const char *folder, meshsync_node **node, meshsync_error *error)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    meshsync_status status = meshsync_node_open(&options, node, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(*node, error);
    }
    return status == MESHSYNC_OK ? meshsync_node_listen(*node, "127.0.0.1:0", NULL, error) : status;
}
/* [open end] */

int main(int argc, char **argv)
{
    meshsync_node *node = NULL;
    meshsync_space *shared = NULL;
    meshsync_space *own = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (argc < 3) {
        fprintf(stderr, "usage: first_application FOLDER TASK [TICKET]\n");
        return 2;
    }
    meshsync_status status = open_node(argv[1], &node, &error);
    if (status == MESHSYNC_OK) {
        status = open_shared(node, argc > 3 ? argv[3] : NULL, &shared, &error);
    }
    if (status == MESHSYNC_OK) {
        status = open_own(node, &own, &error);
    }
    if (status == MESHSYNC_OK) {
        status = catch_up(shared, own, &error);
    }
    if (status == MESHSYNC_OK) {
        status = add_task(shared, argv[2], &error);
    }
    if (status != MESHSYNC_OK) {
        fprintf(stderr, "first_application: %s\n", error.message);
    }
    meshsync_node_close(node);
    return status == MESHSYNC_OK ? 0 : 1;
}
