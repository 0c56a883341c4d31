/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a node tells its event queues: sessions that began or ended, alarms, log messages, and
 * results of commits. Each queue has a mailbox: a bounded list of notices, and a descriptor that is
 * readable while there may be events.
 */
#ifndef MSY_NODE_NOTICE_H
#define MSY_NODE_NOTICE_H

#include <pthread.h>
#include <stdbool.h>

#include <meshsync/queue.h>

#include "base/alloc.h"

/* Bytes of a token that names one change. */
enum { MSY_NOTICE_VERSION_BYTES_MAX = 32 };

struct msy_notice {
    int32_t type;          /* enum meshsync_event_type, from PEER_UP on. */
    int32_t code;          /* COMMITTED: the status; LOG: the level. */
    uint32_t space;        /* Local number; 0: none. */
    uint32_t version_len;  /* COMMITTED, GUARD: bytes of version. */
    uint64_t unix_ms;      /* Set when the notice is told. */
    uint64_t number;       /* COMMITTED: the caller's number. GUARD: how much was removed. */
    const char *component; /* LOG: a literal of this library. GUARD: the collection, copied. */
    const char *words;     /* Zero-terminated, or NULL. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    uint8_t version[MSY_NOTICE_VERSION_BYTES_MAX];
    char collection[MESHSYNC_NAME_BYTES_MAX + 1]; /* Where component points to. */
};

/* A notice in a mailbox, with its words behind it. */
struct msy_mail {
    struct msy_mail *next;
    struct msy_mailbox *to; /* Lent. Stays while a result is awaited. */
    size_t size;
    struct msy_notice notice;
    char words[];
};

struct msy_mailbox {
    struct msy_mailbox *next, **link; /* The lock of msy_notices guards these and all members below
                                         except fd. */
    struct msy_notices *notices;      /* Lent. */
    struct msy_alloc *alloc;
    struct msy_mail *first, **last; /* Owned. */
    struct msy_mail *taken;         /* The last one taken: its words are lent. Owned. */
    uint32_t count;                 /* Waiting notices. */
    uint32_t awaited;               /* Commits whose result will come. */
    bool overflow;                  /* Notices were dropped since the last OVERFLOW was given. */
    bool woken;                     /* WOKEN is to be given. */
    bool closed;                    /* Stays until no result is awaited. */
    bool commits;                   /* Wake up at commits too. */
    bool logs;                      /* Gets LOG too. */
    int fd;                         /* An eventfd; for a reader beside a writer a timer. */
    bool polling;                   /* fd is a timer. */
};

struct msy_clock;
struct msy_notices {
    const struct msy_clock *clock; /* Lent; NULL: of this machine. */
    pthread_mutex_t lock;          /* Guards the mailboxes. */
    struct msy_mailbox *first;
};

enum msy_mailbox_flags {
    MSY_MAILBOX_COMMITS = 1, /* Readable after commits too. */
    MSY_MAILBOX_LOGS = 2,    /* Gets log messages too. */
    MSY_MAILBOX_POLLING = 4 /* For a node opened for reading, which gets no news of commits: a timer
                                makes the descriptor readable. */
};

meshsync_status msy_notices_init(struct msy_notices *notices);
void msy_notices_fini(struct msy_notices *notices);
/* flags: a sum of msy_mailbox_flags. */
meshsync_status msy_mailbox_open(struct msy_notices *notices, struct msy_alloc *alloc,
                                 uint32_t flags, struct msy_mailbox **out, meshsync_error *error);
void msy_mailbox_close(struct msy_mailbox *mailbox);
/* Puts a copy of the notice into all mailboxes that want its type. */
void msy_notices_tell(struct msy_notices *notices, const struct msy_notice *notice);
/* Wakes the mailboxes that follow commits. */
void msy_notices_committed(struct msy_notices *notices);
/* Takes the oldest notice; false: there is none. If notices were dropped, the last one is OVERFLOW.
 * notice->words is valid until the next call. */
bool msy_mailbox_take(struct msy_mailbox *mailbox, struct msy_notice *notice);
/* msy_mailbox_wake() makes the descriptor readable, msy_mailbox_calm() unreadable. */
void msy_mailbox_wake(const struct msy_mailbox *mailbox);
void msy_mailbox_calm(const struct msy_mailbox *mailbox);
/* The next take gives WOKEN. */
void msy_mailbox_interrupt(struct msy_mailbox *mailbox);

/* Results of commits are never dropped: the mail is made before the commit begins. Afterwards
 * either msy_mail_arrive() or msy_mail_forgo() must be called, also when the mailbox was closed
 * meanwhile. E_BUSY: the mailbox is full. */
meshsync_status msy_mail_expect(struct msy_mailbox *mailbox, meshsync_event_type type,
                                uint64_t number, uint32_t space, struct msy_mail **out,
                                meshsync_error *error);
void msy_mail_arrive(struct msy_mail *mail, meshsync_status status, const meshsync_token *token,
                     const char *words);
void msy_mail_forgo(struct msy_mail *mail);

#endif
