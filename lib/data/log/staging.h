/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The stored progress of installing signed snapshots: how far each image has been received, and why
 * installing has paused. The replica writes these rows (replica/install.h). Sync reads them to
 * resume a download, from any peer and after a restart.
 *
 * In these functions, `space` is the number of the current copy (log/space_copy.h).
 */
#ifndef MSY_LOG_STAGING_H
#define MSY_LOG_STAGING_H

#include "log/schema.h"
#include "wire/image_row.h"

enum {
    MSY_STAGING_ID_BYTES = 32, /* The id of a certificate. */
    MSY_STAGING_POSITION_BYTES_MAX = MSY_IMAGE_KEY_BYTES_MAX,
    /* Images that a space stages at a time. A further one replaces the incomplete image that has
     * waited longest. */
    MSY_STAGING_IMAGES_MAX = 8
};

enum msy_staging_state {
    MSY_STAGING_NONE = 0,      /* Nothing is stored. Request the image from its start. */
    MSY_STAGING_RECEIVING = 1, /* Request the rows after `position`. */
    MSY_STAGING_COMPLETE = 2   /* All rows are stored. Wait for a SWAPPED or STAGED effect. */
};

/* The progress of one image. */
struct msy_staging {
    uint8_t id[MSY_STAGING_ID_BYTES];
    enum msy_staging_state state;
    /* The staging area: a local space number of its own, under which the rows are stored. Its slot
     * 1 has the certificate and the pins (log/pins.h). */
    uint32_t area;
    uint64_t bytes;     /* Encoded rows received so far. */
    uint64_t hashed;    /* Bytes of the keys and values in the digest. */
    uint64_t stored;    /* Bytes of the stored changes. */
    uint64_t active_ms; /* Unix time of the last progress. */
    uint8_t sender[32]; /* The peer that sent the last rows. */
    bool mixed;         /* True if other peers sent earlier rows. */
    bool waits; /* True if the image lacks the erasure of a value, which another image may have. */
    uint32_t position_len;
    uint8_t position[MSY_STAGING_POSITION_BYTES_MAX];
    uint8_t digest[MSY_IMAGE_DIGEST_BYTES]; /* Of the rows so far. */
};

/* Gets the progress of the image whose certificate has this id. The state is NONE if there is
 * none. */
meshsync_status msy_staging_get(struct msy_store_txn *txn, uint32_t space,
                                const uint8_t id[MSY_STAGING_ID_BYTES],
                                struct msy_staging *staging);
/* Gets all staged images of a space, in the order of their ids. */
meshsync_status msy_staging_list(struct msy_store_txn *txn, uint32_t space,
                                 struct msy_staging list[MSY_STAGING_IMAGES_MAX], uint32_t *count);
/* Stores the progress of an image, or deletes it if its state is NONE. */
meshsync_status msy_staging_put(struct msy_store_txn *txn, uint32_t space,
                                const struct msy_staging *staging);

/* What an operator should know about installing. All members are 0 if there is nothing to tell. */
struct msy_install_note {
    uint64_t missing_bytes;           /* Free space that the last attempt lacked. */
    uint64_t retry_ms;                /* That image is not accepted again before this Unix time. */
    uint8_t id[MSY_STAGING_ID_BYTES]; /* The id of its certificate. */
    uint32_t failures;                /* Consecutive attempts that had to be postponed. */
    uint32_t kept;                    /* Number of a replaced copy that is kept for export. */
    uint32_t hidden;                  /* Number of the copy that is being built. */
};
meshsync_status msy_install_note_get(struct msy_store_txn *txn, uint32_t space,
                                     struct msy_install_note *note);
meshsync_status msy_install_note_put(struct msy_store_txn *txn, uint32_t space,
                                     const struct msy_install_note *note);

/* The bytes of an IMAGE event of the replica. All members are borrowed. */
struct msy_image_batch {
    const uint8_t *sender;      /* The peer's device key (32 bytes), or zeros for a bundle. */
    meshsync_bytes certificate; /* Encoded. */
    meshsync_bytes after;       /* The position that was requested; empty for the start. */
    meshsync_bytes rows;        /* The output of msy_image_read() for that position. */
};
meshsync_status msy_image_batch_write(const struct msy_image_batch *batch, struct msy_buf *out);
bool msy_image_batch_read(meshsync_bytes bytes, struct msy_image_batch *batch);

/* The result of an IMAGE event, in the `staged` member of the effect. */
enum msy_staged_result {
    /* More rows are needed. If the batch did not start at the stored position, it was ignored, and
     * the result is MSY_STAGED_RESUME. */
    MSY_STAGED_MORE = 1,
    MSY_STAGED_RESUME = 2,   /* Request the rows after the position that msy_staging_get() gives. */
    MSY_STAGED_COMPLETE = 3, /* The image is stored, and is being installed. */
    MSY_STAGED_HELD = 4,     /* A held snapshot contains this one. Stop the download. */
    /* The certificate or the rows from the peer in `device` are not valid, and were deleted. Try
     * another peer. */
    MSY_STAGED_REFUSED = 5,
    /* There is no room for the image now. Try again after `lsn_last` milliseconds. */
    MSY_STAGED_LATER = 6
};

/* Row types of the NAMES table (enum msy_name_row). */
enum {
    MSY_NAME_ROW_STAGING = 22,      /* certificate id -> struct msy_staging */
    MSY_NAME_ROW_STAGED_BODY = 23,  /* In a staging area: actor, be64 seq, hash prefix -> change */
    MSY_NAME_ROW_INSTALL_NOTE = 24, /* -> struct msy_install_note */
    MSY_NAME_ROW_INSTALL_TASK = 25  /* In a hidden copy; see replica/install_job.h. */
};

#endif
