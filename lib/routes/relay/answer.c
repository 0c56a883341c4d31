/* SPDX-License-Identifier: Apache-2.0 */
/* The calls of a mailbox client that carry the answer to a join request. */
#include "relay/pipeline.h"

meshsync_status msy_mailbox_answer(struct msy_mailbox *client, const uint8_t device[32],
                                   const uint8_t answer[MSY_MAILBOX_ANSWER_BYTES],
                                   meshsync_error *error)
{
    uint8_t data[32 + MSY_MAILBOX_ANSWER_BYTES];
    memcpy(data, device, 32);
    memcpy(data + 32, answer, MSY_MAILBOX_ANSWER_BYTES);
    return msy_pipeline_call(client, MSY_PUT_ANSWER, NULL, msy_bytes(data, sizeof data), error);
}

meshsync_status msy_mailbox_read_answer(struct msy_mailbox *client,
                                        uint8_t answer[MSY_MAILBOX_ANSWER_BYTES],
                                        meshsync_error *error)
{
    const meshsync_status status = msy_mailbox_refresh(client, error);
    memset(answer, 0, MSY_MAILBOX_ANSWER_BYTES);
    if (status == MESHSYNC_OK && client->reply.data.len == MSY_MAILBOX_ANSWER_BYTES) {
        memcpy(answer, client->reply.data.data, MSY_MAILBOX_ANSWER_BYTES);
    }
    return status;
}
