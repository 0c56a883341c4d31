/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notifications from a node to its event queues. They report sessions that began or ended, alarms,
 * log messages, and results of commits. Each queue has a mailbox, which consists of a bounded list
 * of notifications and a file descriptor. The descriptor is readable while events may be pending.
 */
#ifndef MSY_NODE_NOTIFICATIONS_H
#define MSY_NODE_NOTIFICATIONS_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/queue.h>

#include "base/alloc.h"

/* Maximum size of a version token for a single change. */
enum { MSY_NOTICE_VERSION_BYTES_MAX = 32 };

struct msy_notice {
    int32_t type;          /* A meshsync_event_type: PEER_UP or a later value. */
    int32_t code;          /* For COMMITTED, the status. For LOG, the level. */
    uint32_t space;        /* Local space number, or 0 for none. */
    uint32_t version_len;  /* For COMMITTED and GUARD events, the number of bytes in the `version`
                              member. */
    uint64_t unix_ms;      /* Set when the notification is posted. */
    uint64_t number;       /* For COMMITTED, the number that the caller passed with the commit. For
                              GUARD, the number of deleted values. */
    const char *component; /* For a LOG event, a string literal that names the component. For a
                              GUARD event, points to the `collection` member. */
    const char *message;   /* Zero-terminated message, or NULL. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    uint8_t version[MSY_NOTICE_VERSION_BYTES_MAX];
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* For a GUARD event, the name of the collection
                                                     whose delete guard was triggered. */
};

/* A mailbox entry: a notification followed by the text of its message. */
struct msy_mail {
    struct msy_mail *next;
    struct msy_events
        *mailbox; /* Borrowed. The mailbox is not freed while any of its entries is reserved for a
                     commit result. */
    size_t size;
    struct msy_notice notice;
    char message[];
};

struct msy_events {
    struct msy_events *next, **link; /* msy_notices.lock guards these links and all other members
                                         except fd. */
    struct msy_notices *notices;     /* Borrowed. */
    struct msy_alloc *alloc;
    struct msy_mail *first, **last; /* Owned. */
    struct msy_mail *taken;         /* Owned. The entry that msy_events_take() returned last, kept
                                       because the caller may still be using its message. */
    uint32_t count;                 /* Number of queued notifications. */
    uint32_t outstanding;           /* Number of entries reserved for results that have not arrived
                                       yet. */
    bool overflow;                  /* True if notifications were dropped since the last OVERFLOW
                                       event was returned. */
    bool woken;                     /* True if a WOKEN event is pending. */
    bool closed;                    /* True if the queue was closed. The mailbox is then freed when
                                       `outstanding` reaches 0. */
    bool commits;                   /* True if every commit makes `fd` readable. */
    bool logs;                      /* True if the mailbox receives LOG notifications. */
    int fd;                         /* An eventfd, or a timerfd on a read-only node. */
    bool polling;                   /* True if `fd` is a timerfd. */
};

struct msy_clock;
struct msy_notices {
    const struct msy_clock *clock; /* Borrowed. NULL selects the system clock. */
    pthread_mutex_t lock;          /* Guards the mailboxes. */
    struct msy_events *first;
    _Atomic uint64_t alarms; /* Counts every MESHSYNC_EVENT_ALARM. */
};

enum msy_events_flags {
    MSY_EVENTS_COMMITS = 1, /* Make the descriptor readable after commits, too. */
    MSY_EVENTS_LOGS = 2,    /* Receive log messages, too. */
    MSY_EVENTS_POLLING = 4  /* A timer makes the descriptor readable. Used by read-only nodes, which
                               are not signalled on commits. */
};

meshsync_status msy_notices_init(struct msy_notices *notices);
void msy_notices_fini(struct msy_notices *notices);
/* Opens a mailbox. flags is a bit mask of msy_events_flags. */
meshsync_status msy_events_open(struct msy_notices *notices, struct msy_alloc *alloc,
                                uint32_t flags, struct msy_events **out, meshsync_error *error);
void msy_events_close(struct msy_events *mailbox);
/* Puts a copy of the notification into every mailbox that accepts its type. */
void msy_notices_post(struct msy_notices *notices, const struct msy_notice *notice);
/* Wakes the mailboxes that were opened with MSY_EVENTS_COMMITS. */
void msy_notices_committed(struct msy_notices *notices);
/* Takes the oldest notification, or returns false if there is none. If notifications were dropped,
 * returns OVERFLOW after the queued notifications. The notification's message is valid until the
 * next call. */
bool msy_events_take(struct msy_events *mailbox, struct msy_notice *notice);
/* msy_events_wake() makes the descriptor readable, and msy_events_reset() makes it not
 * readable. */
void msy_events_wake(const struct msy_events *mailbox);
void msy_events_reset(const struct msy_events *mailbox);
/* Makes the next msy_events_take() return WOKEN. */
void msy_events_interrupt(struct msy_events *mailbox);

/* Reserves a mailbox entry for a commit's result before the commit begins, so that the result is
 * never dropped. The caller must later call either msy_mail_deliver() or msy_mail_cancel(), even if
 * the mailbox has been closed. Returns E_BUSY if the mailbox is full. */
meshsync_status msy_mail_reserve(struct msy_events *mailbox, meshsync_event_type type,
                                 uint64_t number, uint32_t space, struct msy_mail **out,
                                 meshsync_error *error);
void msy_mail_deliver(struct msy_mail *mail, meshsync_status status, const meshsync_token *token,
                      const char *message);
void msy_mail_cancel(struct msy_mail *mail);

#endif
