/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of one attempt of a sink, shared by the sink_*.c files. Functions that return bool
 * follow the convention of connector.h.
 *
 *     FEED --resync--> BEGIN --"reset"--> KEYS --"reset.end"--> FEED
 *
 * Two positions move through these phases: `read` as events are made, and `acked` as the driver
 * settles them. Only `acked` is stored. A reset holds no snapshot: it reads each key at its latest
 * value, and the feed then repeats all that was written since the reset began.
 */
#ifndef MESHNODE_CONNECT_SINK_H
#define MESHNODE_CONNECT_SINK_H

#include "connect/record.h"
#include "connect/sink_value.h"

enum {
    SINK_WINDOW_BYTES_MAX = 16 << 20, /* Unacknowledged events, which a driver may have to hold. */
    SINK_BATCH_BYTES = 1 << 20,       /* Large enough to amortize a driver's round trip. */
    SINK_SAVE_MS = 5000,              /* Each save of the position syncs the disk. */
    SINK_SKIP_MS = 1000,              /* Between two looks for changes that the feed omits. */
    SINK_ID_BYTES = 96,
    SINK_NAME_BYTES = 24 /* See sink_random_name(). */
};

/* The key of sink_turns.receipt for connector_save(). */
#define SINK_RECEIPT_KEY "receipt"

/* Positions and dead letters treat tags as the keys of this collection, which no sink can send. */
#define SINK_TAGS "meshsync.tags"

enum sink_phase { SINK_FEED, SINK_BEGIN, SINK_KEYS };

struct sink_position {
    enum sink_phase phase;
    meshsync_cursor cursor;
    uint64_t written_lsn; /* A durable replica has stored a version with this change. May be 0. */
    struct sink_key key;  /* In SINK_KEYS, the last key. Its collection is "" before the first. */
};

enum sink_kind {
    SINK_OPERATION,
    SINK_RESET,
    SINK_SNAPSHOT,
    SINK_PREVIEW,
    SINK_RESET_END,
    SINK_RETRY,
    SINK_NODE
};

/* What is kept of an event until it is settled. The pointers lead into the same allocation. */
struct sink_mark {
    struct sink_mark *next;
    enum sink_kind kind;
    bool rejected;
    size_t bytes;
    uint64_t lsn; /* 0 unless the event is an operation. */
    uint64_t since_ms;
    meshsync_cursor cursor; /* Where the feed resumes once this event is settled. */
    const char *letter;     /* The id of the dead letter, which differs from `id` for a retry. */
    const char *collection; /* NULL if the event has no key. */
    meshsync_bytes key;
    char id[];
};

struct sink_window {
    struct sink_mark *first, *last;
    size_t bytes;
    size_t batch_bytes; /* Sent since the last flush. */
    uint64_t lsn;       /* Of the last event sent. */
    char acked[SINK_ID_BYTES];
    bool after_reject; /* Rejected events have left the window, and may still be acknowledged. */
};

/* The feed, with one event of lookahead. */
struct sink_feed {
    meshsync_queue *queue; /* NULL while the sink is stalled or resetting. */
    meshsync_event event;
    bool peeked; /* `event` is valid, and `read` is before it. */
    bool wanted; /* It passes the filters, and `key` and `text` are set. */
    struct sink_key key;
    struct table_key text;
    uint64_t lsn;          /* The change that the snapshot is known to contain. */
    uint64_t echo_lsn;     /* A change of the source with this sink's name. */
    uint64_t taken_lsn;    /* The change of the last event before `read`. */
    uint64_t complete_lsn; /* No gap precedes this change. The feed reports gaps only at its end. */
    uint8_t
        rules[MESHSYNC_DIGEST_BYTES]; /* Their digest when the first event was sent, or zeros. */
};

/* Current values can come from changes that the feed has not reached. If those are revoked first,
 * the feed skips them and reports nothing, so the sink has to check for itself. */
struct sink_ahead {
    meshsync_cursor cursor; /* Of the last snapshot, or empty once the feed has caught up. */
    bool revoked;           /* A reset is due. */
    /* The columns of sent rows have changed. The reset waits for the end of the feed, so that it
     * replaces no operation, and covers a whole series of such changes. */
    bool altered;
    /* No cursor covers what was sent before a crash or by another node. So the sink resets if it
     * resumes before an access decision, or meets one after a takeover. */
    uint64_t decision_lsn;
    bool inherited;
};

struct sink_reset {
    char version[SINK_NAME_BYTES];
    uint64_t since_ms;
    json_t *collections; /* Their names, or NULL until they are needed. */
    meshsync_scan *scan;
    bool before_first;      /* read.key names only a collection, and not its empty key. */
    bool noted;             /* The version is stored among this node's resets. */
    meshsync_feed *changes; /* Those since the reset began, for previews. May be NULL. */
    uint64_t change_lsn;    /* The last one that was previewed. */
    int turn; /* Above 0, the steps left to the scan. Otherwise, minus the previews since then. */
};

struct sink_replica {
    bool continues; /* This node has written to the receiver before. */
    json_t
        *missing; /* By node, the written versions that this node lacks. NULL for most drivers. */
    char self[2 * MESHSYNC_NODE_ID_BYTES + 1];
    bool paused;        /* No event may be sent. */
    bool unswept;       /* A reset could not delete keys, so another is due. */
    bool durable;       /* The receiver keeps the versions as long as the rows. */
    uint64_t reset_lsn; /* The position of the version in the last flush of a reset. */
    bool holds;
    size_t letters;      /* Held rows that are dead letters. */
    uint64_t pending_ms; /* Unix time since which other rows are held, or 0. */
    char problem[400], shown[400];
};

/* What a sink with many_spaces keeps from one space's turn to the next. */
struct sink_turns {
    uint64_t left;       /* Events until the turn ends with a transaction. */
    uint64_t backlog_ms; /* Unix time since which other spaces may be waiting, or 0. */
    uint64_t serial;     /* Counts a replica's batches, because no version covers all spaces. */
    uint64_t receipt;    /* The last serial that the replica must not lose, or 0. */
    char problem[400];   /* Why a space is left out. */
};

/* A trigger's wait for a synced folder. Times are monotonic. */
struct sink_folder {
    uint64_t lsn;       /* The change that the directory must show, or 0 for the last one. */
    uint64_t since_ms;  /* 0 unless `made` is held. */
    uint64_t report_ms; /* The earliest time to show another cause. */
    char shown[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
};

struct sink {
    struct connector *connector;
    struct record *record;
    const struct connector_settings *settings;
    struct sink_position read, acked;
    bool unsaved;
    uint64_t saved_ms;
    uint64_t skip_ms;         /* When to look for changes that the feed omits, or 0. */
    uint64_t skipped_changes; /* The space's number of changes at the last look. */
    struct sink_window window;
    struct sink_feed feed;
    struct sink_ahead ahead;
    struct sink_reset reset;
    struct sink_replica replica;
    struct sink_values values;
    struct sink_turns turns;
    struct sink_folder folder;
    meshsync_queue *notices; /* Node events, or NULL. */
    bool others;             /* Node events or retries may be waiting. */
    uint64_t moved_ms;       /* When the sink was last able to send. */
    uint64_t woken_ms;       /* Unix time at which the sink was last idle. */

    struct sink_mark *made; /* The event in `line`, until it fits the window. */
    struct json_buffer line;
    struct json_buffer change; /* The members that all operations of `change_lsn` share. */
    uint64_t change_lsn;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    char time[48]; /* `time_ms` as text. */
    uint64_t time_ms;
};

/* ---- sink.c ---- */
/* Ends the attempt unless `status` is MESHSYNC_OK. The message is in values.reading.error. */
bool sink_check(struct sink *sink, meshsync_status status);
/* Starts the driver. */
bool sink_spawn(struct sink *sink);
/* Sends events until the attempt ends. With many_spaces, returns true when the turn has ended. */
bool sink_deliver(struct sink *sink);
void sink_fini(struct sink *sink);

/* ---- sink_event.c: each function sets `made` and `line`. ---- */
/* Makes feed.event up to its current value, which sink_event_finish() adds. */
bool sink_event_operation(struct sink *sink);
bool sink_event_finish(struct sink *sink, const struct sink_key *key, bool again);
bool sink_event_reset(struct sink *sink, enum sink_kind kind);
bool sink_event_snapshot(struct sink *sink, const struct sink_key *key, meshsync_bytes text);
/* A snapshot event out of order, for a key that has changed during the reset. */
bool sink_event_preview(struct sink *sink, const struct sink_key *key, meshsync_bytes text);
bool sink_event_retry(struct sink *sink, const struct dead_letter *letter);
/* Makes nothing if the settings do not select the event. */
bool sink_event_node(struct sink *sink, const meshsync_event *event);
/* Writes a word of up to six letters, a dash and a random number. */
void sink_random_name(const char *word, char name[SINK_NAME_BYTES]);

/* ---- sink_feed.c ---- */
bool sink_wants_collection(const struct sink *sink, const char *name);
bool sink_wants_key(const struct sink *sink, meshsync_bytes text);
/* Like sink_values_renew(), for a snapshot whose values are sent. */
meshsync_status sink_feed_renew(struct sink *sink);
/* Assumes that an earlier attempt may have sent any value that the space has held. */
bool sink_feed_resume(struct sink *sink);
/* Sets feed.peeked if an event is waiting. */
bool sink_feed_peek(struct sink *sink);
/* Moves `read` past the peeked event, and makes it if it is wanted. */
bool sink_feed_take(struct sink *sink);
void sink_feed_close(struct sink *sink);

/* ---- sink_folder.c ---- */
/* Whether `made` must wait for a folder. The connector then shows the cause. */
bool sink_folder_holds(struct sink *sink);
/* The time until the next look at the folder that holds `made`. */
int sink_folder_poll_ms(const struct sink *sink);

/* ---- sink_tag.c ---- */
/* Sets *key, and returns true if the settings select this tag or alias. */
bool sink_tag_wanted(const struct sink *sink, meshsync_bytes name, struct sink_key *key);
/* The same for the tag, if any, that a control event is about. */
bool sink_tag_changed(const struct sink *sink, const meshsync_event *event, struct sink_key *key);
bool sink_key_is_tag(const struct sink_key *key);
/* Reads the first tag whose name follows the first `len` bytes of the key. */
meshsync_status sink_tag_next(struct sink *sink, const struct sink_key *key, size_t len,
                              meshsync_tag *tag);
/* Adds the tag's present state to `line`. */
meshsync_status sink_tag_describe(struct sink *sink, const struct sink_key *key);

/* ---- sink_reset.c ---- */
/* Starts a reset, after which the feed resumes at `cursor`. The window must be empty. */
bool sink_reset_begin(struct sink *sink, const meshsync_cursor *cursor);
/* Advances the reset by at most one event. */
bool sink_reset_step(struct sink *sink);
/* Closes the feed of previews. */
void sink_reset_close(struct sink *sink);

/* ---- sink_position.c ---- */
/* Loads or chooses the position. It is durable when this returns. */
bool sink_position_load(struct sink *sink);
bool sink_position_save(struct sink *sink);
/* A record_adopt_fn. */
bool sink_position_adopt(struct connector *connector, const meshsync_cursor *cursor, bool takeover);

/* ---- sink_replica.c ---- */
/* Adds a sink's members to the driver's first line. Returns false without memory. */
bool sink_replica_introduce(const struct connector *connector, json_t *more);
/* Returns whether the line is a replica's, and then sets *good. */
bool sink_replica_answer(struct sink *sink, const json_t *line, bool *good);
/* Drops the versions that have arrived, and shows what still holds the sink up. */
void sink_replica_review(struct sink *sink);
/* Call it after each burst. */
bool sink_replica_tend(struct sink *sink);
bool sink_replica_flush(struct sink *sink);

/* ---- sink_window.c ---- */
/* Sends and clears `made` if it fits. */
bool sink_window_send(struct sink *sink);
/* Ends the batch, unless it is empty. */
bool sink_window_flush(struct sink *sink);
/* Notes that `read` has passed operations that are not sent. */
void sink_window_skip(struct sink *sink);
/* Handles all lines that the driver has written. */
bool sink_window_receive(struct sink *sink);
void sink_window_fini(struct sink_window *window);

#endif
