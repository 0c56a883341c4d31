/* SPDX-License-Identifier: Apache-2.0 */
/* Observes one space on this node without writing. A busy node always has changes in flight, so a
 * probe counts a backlog only if it does not clear within PROBE_SETTLE_MS. */
#ifndef MESHNODE_DOCTOR_PROBE_H
#define MESHNODE_DOCTOR_PROBE_H

#include <limits.h>

#include "doctor/findings.h"

enum {
    PROBE_SETTLE_MS = 3000,             /* Many round trips and disk syncs, even under load. */
    PROBE_STEP_MS = 50,                 /* Time between samples. */
    PROBE_DEVICES_MAX = 4096,           /* More than the failure detector tracks. */
    PROBE_SILENT_MS = 7 * 86400 * 1000, /* After this long, nobody expects a member soon. */
    PROBE_LABEL_BYTES = MESHSYNC_NAME_BYTES_MAX + 16
};

/* The node that is examined. */
struct subject {
    meshsync_node *node;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char dir[PATH_MAX]; /* Absolute, so that commands work in any directory. */
    bool running;
    bool hides_addresses;       /* The result goes to nodes that --exchange keeps them from. */
    bool (*wanted)(void *user); /* Returns false to end a wait early. */
    void *user;
    struct cli_context *command; /* The command that examines it, or NULL. */
};

/* Another device of the space. */
struct device {
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    char reason[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /* Why it is not alive. */
    int32_t state;                                 /* enum meshsync_member_state, or 0. */
    uint64_t since_ms;
    bool writes;
    bool invites; /* It is trusted to add members. */
    bool administers;
    bool signs;      /* It is a named signer. */
    bool configured; /* This node was given an address of it. */
    bool departed;
    bool met;                    /* It has had a session with this node. */
    bool away;                   /* It is absent, and that is no fault. */
    uint64_t contact_ms;         /* When it was last heard of, or 0. */
    uint64_t absent_lag;         /* As meshsync_contact.lag_changes. */
    meshsync_content_peer files; /* Its report, if `files.size` is not 0. */
    bool connected;              /* It syncs the space with this node, and `link` is set. */
    meshsync_space_peer link;    /* The last sample. A backlog that has cleared counts as 0. */
    uint64_t behind_first;       /* link.behind_changes at the first sample. */
    bool lags;     /* It still lacks changes that this node had at the first sample. */
    bool leads;    /* The reverse. */
    bool unshared; /* It has had a session since the first sample, but not for this space. */
    bool sampled;  /* The current sample includes it. */
};

struct probe {
    const struct subject *subject;
    struct report *report;
    struct finding_origin origin;
    meshsync_space *space;
    meshsync_error error; /* Of the last library call. */

    /* The first sample. */
    meshsync_stats stats;
    meshsync_space_info info;
    meshsync_refusal refusal;
    meshsync_token version; /* Empty if the space has too many heads for a token. */
    meshsync_content_status contents;
    struct device self;
    struct device *devices; /* Owned. */
    size_t devices_count;
    size_t connected_count;
    meshsync_peer_info *peers; /* The sessions and addresses of the whole node; owned. */
    size_t peers_count;
    bool listens;
    bool recoverable; /* The space has a recovery key. */

    bool pending;  /* Received changes have been waiting since the first sample. */
    bool stalled;  /* No file has made progress since then. */
    bool observed; /* False while these flags and those of devices may be transient. */
};

void subject_init(struct subject *subject, meshsync_node *node, const char *dir, bool running);
/* Like subject_init(), for the node of a command. */
void subject_of_command(struct subject *subject, struct cli_context *ctx);

/* Takes the first sample. Findings and failures go to `report`. */
void probe_init(struct probe *probe, const struct subject *subject, meshsync_space *space,
                struct report *report);
void probe_fini(struct probe *probe);
/* Samples until no probe has a backlog, for at most PROBE_SETTLE_MS. */
void probes_settle(struct probe *probes, size_t count);
/* Returns true for MESHSYNC_OK. Reports damage as a finding, and any other status except
 * MESHSYNC_E_END as a failure. */
bool probe_ok(struct probe *probe, meshsync_status status);
bool probe_is_configured(struct probe *probe, const meshsync_peer_info *peer);
/* True if the space was made by 'share'. Its clones exit once they are complete. */
bool probe_is_share(const struct probe *probe);
/* Returns NULL if the device is not another member of the space. */
struct device *probe_device(const struct probe *probe, const uint8_t *id);
/* Formats a device as "1a2b3c4d (name)". Returns out. */
const char *probe_label(const struct probe *probe, const uint8_t *id, char out[PROBE_LABEL_BYTES]);
/* Returns the milliseconds since a Unix time, or 0 if it is in the future. */
uint64_t probe_age_ms(uint64_t unix_ms);

#endif
