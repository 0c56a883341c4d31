/* SPDX-License-Identifier: Apache-2.0 */
/* The messages that transfer signed snapshots (docs/internals/protocol.md, section 18). As in
 * wire/message.h, decoders validate the whole message, and their results point into it. */
#ifndef MSY_WIRE_MESSAGE_SNAPSHOT_H
#define MSY_WIRE_MESSAGE_SNAPSHOT_H

#include "wire/image_row.h"
#include "wire/message.h"

/* Maximum number of ids in a SNAPSHOT message. A node holds several snapshots only until the next
 * one contains them. */
enum { MSY_SNAPSHOT_IDS_MAX = 256 };

/* SNAPSHOT: the signed snapshots that the sender holds. */
struct msy_snapshot_message {
    uint64_t channel;
    meshsync_bytes ids;         /* Ids of their certificates, in strictly ascending order. */
    meshsync_bytes certificate; /* A requested certificate, not yet parsed, or empty. */
};

enum msy_snapshot_part {
    MSY_GET_ROWS = 0,        /* Send the rows of the image with the digest `name`. */
    MSY_GET_CERTIFICATE = 1, /* Send the certificate with the id `name`. */
    MSY_GET_STOP = 2         /* Send no more rows. */
};

/* GET_IMAGE. A request for rows replaces the channel's previous one. */
struct msy_get_image {
    uint64_t channel;
    uint32_t serial; /* Repeated in the IMAGE messages. */
    enum msy_snapshot_part kind;
    const uint8_t *name;  /* 32 bytes. */
    meshsync_bytes after; /* The key of the last row that the sender has, or empty. */
};

enum msy_image_status {
    MSY_IMAGE_STATUS_MORE = 0,
    MSY_IMAGE_STATUS_LAST = 1,
    /* The remaining values end the download early. Their messages have no rows. */
    MSY_IMAGE_STATUS_UNAVAILABLE = 2, /* The sender lacks the image, or cannot read it. */
    MSY_IMAGE_STATUS_METERED = 3      /* The budget of a metered link is spent. */
};

/* IMAGE: consecutive rows of an image. Its content starts like that of CHANGES, with
 * MSY_CHANGES_IMAGE among the flags, so that PACKED can carry both. */
struct msy_image_message {
    uint32_t channel;
    uint32_t serial;
    enum msy_image_status status;
    meshsync_bytes after; /* The key of the row before these, or empty. */
    meshsync_bytes rows;  /* Not yet parsed. */
};

/* Each encoder appends one complete message. On failure, `out` is unchanged. */
meshsync_status msy_message_put_snapshot(struct msy_buf *out,
                                         const struct msy_snapshot_message *message);
meshsync_status msy_message_put_get_image(struct msy_buf *out, const struct msy_get_image *message);
meshsync_status msy_message_put_image(struct msy_buf *out, const struct msy_image_message *message);

/* Each decoder reads the content of one message, and returns false if it is malformed. */
bool msy_message_get_snapshot(meshsync_bytes content, struct msy_snapshot_message *message);
bool msy_message_get_get_image(meshsync_bytes content, struct msy_get_image *message);
bool msy_message_get_image(meshsync_bytes content, struct msy_image_message *message);

/* Returns true if a list of certificate ids contains `id`. */
bool msy_snapshot_ids_have(meshsync_bytes ids, const uint8_t id[MSY_CERT_ID_BYTES]);

#endif
