/* SPDX-License-Identifier: Apache-2.0 */
/* The operations that only the owning process can do. The public functions make the same requests
 * in the owner and in a client. Each may be repeated, so a client can continue with a new owner.
 * Call these functions without the turn. */
#ifndef MSY_FILES_REQUESTS_H
#define MSY_FILES_REQUESTS_H

#include "files/tag_risks.h"
#include "files/wait_scope.h"
#include "ipc/protocol.h"

/* Each operation, with its arguments and then its result. Roots are encoded in `data`. */
enum msy_files_op {
    MSY_FILES_ADD_FILE,  /* fd, flags, number (timeout_ms), wait_ms (stall_ms): msy_files_added. */
    MSY_FILES_ADD_BYTES, /* The same, with data instead of fd. */
    MSY_FILES_FLUSH,     /* number: the `opening` that the owner must have, or 0. */
    MSY_FILES_DEMAND,    /* Roots, range, number (bytes to read ahead), flags, wait_ms: state. */
    MSY_FILES_TOUCH,     /* Root, flags. The caller has read the content. */
    MSY_FILES_PREFETCH,  /* Roots. */
    MSY_FILES_HOLDERS,   /* Root, flags, number (enough holders, or 0): msy_transfer_holders. */
    MSY_FILES_WAIT,      /* scope, range (the last `resume` and `opening`), wait_ms: state. */
    MSY_FILES_COPIES,    /* The last position if any, number (k), scope, wait_ms: state. */
    MSY_FILES_SET_RULES, /* data. */
    MSY_FILES_RULE_AT,   /* number: meshsync_content_rule. */
    MSY_FILES_PIN,       /* name, roots, flags. */
    MSY_FILES_UNPIN,     /* name. */
    MSY_FILES_PIN_NEXT,  /* name: meshsync_content_pin_info. */
    MSY_FILES_VERIFY,    /* The last position if any, number (its `resume`): state. */
    MSY_FILES_CLEAN,     /* The last position if any, number (public flags): state. */
    MSY_FILES_STATUS,    /* meshsync_content_status, without its texts. */
    MSY_FILES_PEER_AT,   /* number: meshsync_content_peer. */
    MSY_FILES_ERASE,     /* number (0 at first): state. */
    MSY_FILES_INDEX,     /* number (0 at first): state, which is done once all uses are known. */
    MSY_FILES_IMPORT,    /* data (records of a bundle): struct msy_files_archive_counts. */
    MSY_FILES_SECURE,    /* wait_ms: state, which is done once tagged files of folders are copied,
                          and with a number of 1 once new versions are patched. */
    MSY_FILES_ABANDON,   /* Roots. */
    MSY_FILES_FOLDER,    /* number: 0 completes erasures, 1 commits, 2 also gives msy_tag_risks,
 3 removes old files and gives meshsync_content_report, and 4 is 2 for an archive. */
    MSY_FILES_KEPT,      /* Roots, number (1 to ask peers too): struct msy_files_kept. */
    MSY_FILES_COLD_READ, /* Root, range: the bytes. */
    MSY_FILES_COLD_STATUS, /* meshsync_cold_status. */
    MSY_FILES_COLD_WAIT, /* flags, number (the tier's failures before the wait), wait_ms: state. */
    MSY_FILES_COLD_VERIFY, /* flags, number (the last `resume`): state. */
    MSY_FILES_KEPT_TAG,    /* Data (struct msy_kept_tag) to set it, or none to get it. A number
                              instead ends a draft: 1 if its tag was written, and 2 if not. */
    MSY_FILES_GATHER,      /* data (roots, then as many bases, or zeros), wait_ms: state. */
    MSY_FILES_TAKE,        /* fd, data, flags: a byte for each content. See files/bulk_owner.h. */
    MSY_FILES_LEND, /* data (a root and a zero-terminated path), number (0 to end the loan). */
    MSY_FILES_STORAGE_PROBLEM, /* meshsync_error. */
    MSY_FILES_STORED,          /* Roots that the storage holds, which ends their hand-over. */
    MSY_FILES_LINK,            /* Roots (a target and its base): struct msy_cstore_link. */
    MSY_FILES_OPS
};

enum msy_files_request_flag {
    MSY_FILES_DURABLE = 1, /* Sync the store afterwards. */
    MSY_FILES_LEASED = 2,  /* DEMAND: the caller will read, and then send TOUCH with this flag. */
    MSY_FILES_SUSPECT = 4, /* DEMAND: the caller could not read bytes that are said to be here. */
    MSY_FILES_PROBE = 8,   /* COPIES: ask only about the next content, which was short of copies. */
    MSY_FILES_CHANGE = 16, /* HOLDERS: the root names a change, as for MSY_TRANSFER_HAS_CHANGE. */
    MSY_FILES_FIRST = 32,  /* COLD_WAIT, COLD_VERIFY: the first request of a series. */
    MSY_FILES_UPLOADS = 64,   /* COLD_WAIT: wait for the uploads too, and through failures. */
    MSY_FILES_ERASING = 128,  /* COLD_WAIT: fail if an erasure has spared recovered contents. */
    MSY_FILES_HINT = 256,     /* DEMAND: fetch in the background, like bytes that are read ahead. */
    MSY_FILES_RETAINED = 512, /* COPIES: only contents that this node retains outside folders. */
    MSY_FILES_PROMISED = 1024, /* With RETAINED: only those that it has added or taken over. */
    MSY_FILES_UNTAGGED = 4096, /* KEPT: the roots are in the draft of a tag (tag_scan.h). */
    MSY_FILES_LISTING = 8192,  /* COLD_VERIFY: only compare the list of objects with the index. */
    MSY_FILES_AS_CACHE = 16384 /* ADD_FILE: this node need not retain the content. */
};

struct msy_files_added {
    struct msy_cstore_added content;
    uint64_t opening;
};

enum { MSY_FILES_COPYING = 2 };
struct msy_files_kept {
    uint8_t is_kept[MSY_TAG_RISKS_BATCH]; /* 0, 1, or for a draft MSY_FILES_COPYING. */
    uint8_t has_sources;                  /* A later answer may be better. */
};

struct msy_files_request {
    enum msy_files_op op;
    uint64_t flags, number, wait_ms;
    struct msy_cstore_range range;
    struct msy_wait_scope scope;
    meshsync_bytes name, data; /* At most MSY_FILES_SLICE_ITEMS roots. */
    uint64_t until_ms; /* When a client stops waiting for an owner, or 0 for busy_wait_ms alone. */
    int fd;            /* If it is a spool, `data` is its struct msy_cstore_spool. */
    /* Is told the bytes done by ADD_FILE, and can cancel any operation that takes long. */
    struct msy_cstore_progress progress;
};

/* Reported instead of the bytes done while adding waits for a hand-over. A client learns only this
 * one number, and real progress is never a single byte. */
enum { MSY_FILES_AWAITS_HANDOVER = 1 };

/* Executes a request here or in the owner. `result` must have the size of the operation's result.
 * An operation that needs no content store returns E_END if there is none. */
meshsync_status msy_requests_call(meshsync_space *space, const struct msy_files_request *request,
                                  void *result, size_t result_size, meshsync_error *error);
/* True in the owner, and in a client while an owner runs. */
bool msy_requests_have_owner(const meshsync_node *node);
/* Implements the `request` hook. */
meshsync_status msy_requests_serve(meshsync_space *space, const struct msy_share_message *message,
                                   int fd, struct msy_buf *reply, meshsync_error *error);

/* Shared by requests.c and requests_socket.c. */
meshsync_status msy_requests_malformed(meshsync_error *error);
meshsync_status msy_requests_execute(meshsync_space *space, const struct msy_files_request *request,
                                     bool is_remote, struct msy_buf *reply, meshsync_error *error);
meshsync_status msy_requests_send(meshsync_space *space, const struct msy_files_request *request,
                                  void *result, size_t result_size, meshsync_error *error);

#endif
