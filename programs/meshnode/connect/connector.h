/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the supervisor offers to the source and sink halves of the engine. Each connector has one
 * thread, which calls source_run() or sink_run() once per attempt. Only that thread may call the
 * functions here, except for connector_wake().
 *
 * A function that returns false has ended the attempt and recorded why. The caller then releases
 * its resources and returns, and the supervisor ends the driver and decides when to try again.
 */
#ifndef MESHNODE_CONNECT_CONNECTOR_H
#define MESHNODE_CONNECT_CONNECTOR_H

#include <jansson.h>
#include <poll.h>

#include "daemon/daemon.h"

enum {
    CONNECTORS_MAX = 64,                      /* Each has a thread, a process and three pipes. */
    CONNECTOR_NODES_MAX = 16,                 /* Nodes that may run one connector. */
    CONNECTOR_LINE_BYTES_MAX = 32 << 20,      /* Fits the largest value with every byte escaped. */
    CONNECTOR_POSITION_BYTES_MAX = 64 * 1024, /* A position is stored with every commit. */
    CONNECTOR_POLL_MAX = 4                    /* The caller's descriptors in connector_wait(). */
};

enum connector_role { CONNECTOR_SOURCE, CONNECTOR_SINK };
enum connector_events { CONNECTOR_ALARM = 1, CONNECTOR_MEMBER = 2, CONNECTOR_GUARD = 4 };

/* A validated [source NAME] or [sink NAME] section. */
struct connector_settings {
    enum connector_role role;
    const char *name;   /* 1 to 64 ASCII letters, digits or "._-". */
    const char *label;  /* "source/NAME" or "sink/NAME". */
    const char *driver; /* A name, or an absolute path. */
    const char *space;
    bool many_spaces;           /* Sink: `space` is the pattern of the setting `spaces`. */
    struct settings_list nodes; /* Node ids or their prefixes: 8 to 64 lower-case hex digits. */
    uint64_t rejections_max;    /* Rejections in a row that fail the connector; 0 means no limit. */

    uint64_t batch;            /* Source: transactions per commit; 0 means as many as fit. */
    bool oversize_fails;       /* Source: oversize = fail. */
    struct settings_list owns; /* Source: the collections that its settings give it, or "*". */
    const struct connector_settings *twin; /* Source: the sink of its bridge, or NULL. */

    bool start_now;                   /* Sink: start = now. */
    struct settings_list collections; /* Sink: empty if all_collections is set. */
    bool all_collections;
    struct settings_list tags; /* Sink: patterns for the names of tags and aliases. */
    bool bridge;               /* Sink: its name is that of a source on purpose. */
    const char *space_label;   /* The label for which the destination qualifies, or NULL. */
    const char *prefix;        /* Sink: may be NULL. */
    uint32_t events;           /* Sink: mask of enum connector_events. */

    bool start_given;
    uint64_t retry_min_ms, retry_max_ms;
    uint64_t stall_ms;     /* How long a driver may be silent while work waits; 0 means no limit. */
    const char *directory; /* Where the driver runs. */
    struct config_entry *passed; /* The driver's settings, which include a sink's `batch`. */
    size_t passed_count;
    unsigned line;
    uint8_t digest[16]; /* Of the section and the files that it names. */
};

/* What this process has seen of its links to the other `nodes`. Times are monotonic, or 0. */
struct connector_outages {
    uint64_t unreached;        /* One bit for each node that membership does not show as live. */
    uint64_t lost_ms, back_ms; /* When such a bit was last set, and last cleared. */
    uint64_t relay_lost_ms;    /* Since when the relay is out of reach. */
    uint64_t changed_ms;       /* The last sign of an unsteady link. */
    uint64_t patience_ms;      /* Added to the silence that causes a takeover. */
};

/* What holds a connector up, for 'connector skip'. All zeros means nothing. */
struct connector_obstacle {
    char event[96];        /* Sink: the id of the oldest unsettled event. */
    uint64_t suspects;     /* Sink: the driver may have sent this many events as one batch. */
    uint64_t transactions; /* Source: the node has refused one of this many next transactions. */
    bool isolated;         /* Source: it is the first of them. */
};

/* The members do not change during an attempt, unless noted. */
struct connector {
    struct daemon *daemon;
    meshsync_node *node;
    const struct connector_settings *settings;
    meshsync_space *space; /* Joined and not left when the attempt began. */
    char space_id[2 * MESHSYNC_SPACE_ID_BYTES + 1];
    /* With many_spaces, the space changes at each turn. This name outlasts turns and attempts. */
    char turn[MESHSYNC_NAME_BYTES_MAX + 1];
    json_t *deferred;           /* If set, connector_save() only collects its entries here. */
    meshsync_catch_up catch_up; /* When the attempt began. */
    bool resync; /* Stays set, even across restarts of the node, until connector_resync_done(). */
    struct connector_outages outages; /* Changes at any time, and outlasts attempts. */
    struct connector_obstacle skip;   /* Likewise. What the operator has asked to skip. */
    struct supervisor *supervisor;
};

static inline const char *connector_space_name(const struct connector *connector)
{
    return connector->settings->many_spaces ? connector->turn : connector->settings->space;
}

/* One attempt. Returning without a recorded reason starts the next attempt at once. */
void source_run(struct connector *connector);
void sink_run(struct connector *connector);
void sink_spaces_run(struct connector *connector);
/* Called before any new connector starts, so that start = now precedes the writes of new sources,
 * and is durable once the node is ready. */
void sink_prepare(const struct connector *connector);
/* Called before the node goes online, so that start = now misses nothing after a restore. */
void sink_note_restore(meshsync_node *node, const struct connector_settings *settings);

/* Moves a sink to the first matching space from *index on, and advances *index.
 * At the end, it leaves the sink without a space, and returns false. */
bool sink_spaces_next(struct connector *connector, uint32_t *index);

/* ---- Ending an attempt. The first reason counts. These return false. ---- */

/* The supervisor tries again after the back-off. */
bool connector_retry(struct connector *connector, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The connector stays failed until an operator restarts it. */
bool connector_fail(struct connector *connector, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Stores a request to resync, and logs the reason. The next attempt has `resync` set. */
bool connector_resync(struct connector *connector, const char *reason);

/* If the driver's exit has failed the connector, makes that a retry and returns true. */
bool connector_retract_failure(struct connector *connector);
/* Whether the node, not the driver's exit, has failed the connector. With `retract`, the next
 * attempt then starts at once. */
bool connector_refused(struct connector *connector, bool retract);
/* Call this once the stored position or cursor itself implies the resync. */
bool connector_resync_done(struct connector *connector);
/* Returns false if the attempt has ended or must stop. It is cheap enough for any loop. */
bool connector_active(struct connector *connector);

/* ---- The driver ---- */

/* Starts the driver and queues the first line. `position` is JSON text, or NULL for null. `more`
 * has further members of that line, or is NULL. */
bool connector_spawn(struct connector *connector, const char *position, json_t *more);
/* Queues bytes for the driver without blocking. The caller adds the line endings. */
bool connector_send(struct connector *connector, const void *data, size_t len);
/* Returns the number of queued bytes, which the caller must keep bounded. */
size_t connector_unsent(const struct connector *connector);
/* Returns the driver's next line, or NULL if none is complete. Never blocks. The line ends with a
 * zero instead of its line ending, may be modified, and is valid until the next call. Blank lines
 * and those with "ready" or "warning" are handled here. */
char *connector_line(struct connector *connector, size_t *len);
/*
 * Writes queued bytes, logs the driver's standard error, and waits up to timeout_ms (-1: no limit)
 * for one of `fds`, a wake-up, the queue becoming empty or, if `lines`, output of the driver. It
 * may return early, and also works without a driver. The driver's exit ends the attempt only if
 * `lines` is set, and only after connector_line() has returned every line.
 */
bool connector_wait(struct connector *connector, bool lines, struct pollfd *fds, size_t fds_count,
                    int timeout_ms);
/* Returns the descriptor of the driver's output, or -1 after its end. As one of `fds`, it waits for
 * lines without letting the driver's exit end the attempt. */
int connector_output_fd(const struct connector *connector);
/* Makes the current or next connector_wait() return. Any thread may call this. */
void connector_wake(struct connector *connector);

/* ---- Reporting ---- */

/* Counts operations that were committed, or events that were acknowledged and not rejected. Resets
 * the back-off and, unless `count` is 0, the run of rejections. */
void connector_progress(struct connector *connector, uint64_t count);
/* Ends the run of rejections, for an operation that is not committed yet. */
void connector_accepted(struct connector *connector);
/* Shows the connector as waiting for this reason, or with NULL as running again. */
void connector_blocked(struct connector *connector, const char *reason);
/* Says whether work is waiting. The lag counts from `since_ms` (Unix time), and keeps growing
 * between attempts. 0 means that the connector has caught up. */
void connector_behind(struct connector *connector, uint64_t since_ms);
void connector_held_by(struct connector *connector, const struct connector_obstacle *obstacle);
/* Shows the connector as a standby until connector_spawn(). `owner` is hexadecimal, or NULL.
 * `problem` says why it cannot take over, or is "". */
void connector_standby(struct connector *connector, const char *owner, const char *problem);
void connector_log(const struct connector *connector, int32_t level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ---- Durable state of this connector and space on this node, such as a cursor. These functions
 * also work after the attempt has ended. ---- */

/* Sets *text to a string that the caller frees, or to NULL if nothing is stored. */
bool connector_load(struct connector *connector, const char *key, char **text);
/* NULL deletes the key. */
bool connector_save(struct connector *connector, const char *key, const char *text);

/* Writes a value's key in the local state to `key`, of STATE_KEY_BYTES, and returns it. */
const char *connector_key(const struct connector *connector, const char *name, char *key);
/* Stores the entries of an object in one commit, and empties it. */
bool connector_save_all(struct connector *connector, json_t *entries);

/* ---- Dead letters ---- */

struct dead_letter {
    const char *id; /* Must be the same when the message is replayed. */
    const char *reason;
    const char *collection; /* May be NULL. */
    meshsync_bytes key;     /* The key itself, not an encoded path. Used with `collection`. */
    meshsync_bytes message; /* A source's raw message. */
    bool whole; /* The upstream keeps no copy, so the connector fails rather than truncate it. */
    uint64_t time_us;      /* Set by connector_next_retry(). */
    bool outdated;         /* Likewise; see connector_outdate_letters(). */
    const char *stored_as; /* Likewise: its key in the store. */
};

/* Queues a letter, which replaces one with the same id and message. A sink fails once its letters
 * are full. */
bool connector_reject(struct connector *connector, const struct dead_letter *letter);
/* A source must read no further while this returns true. */
bool connector_letters_full(const struct connector *connector);
/* Queues a mark on the letters of a key that the upstream may have deleted. NULL selects all. */
bool connector_outdate_letters(struct connector *connector, const char *collection,
                               const meshsync_bytes *key);
/* Makes the queue durable, as connector_save() also does. Call this before storing a position past
 * a message: a crash in between then replays the message, which leaves one letter. */
bool connector_flush_letters(struct connector *connector);
/* Returns the next letter that 'connector retry' has asked for, or NULL. It is valid
 * until the next call. Call this after each connector_wait(); it is cheap. */
const struct dead_letter *connector_next_retry(struct connector *connector);
/* Deletes a letter whose retry was acknowledged. */
bool connector_delivered(struct connector *connector, const struct dead_letter *letter);

#endif
