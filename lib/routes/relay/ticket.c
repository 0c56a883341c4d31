/* SPDX-License-Identifier: Apache-2.0 */
/* Formats and parses mailbox tickets. */
#include "base/error.h"
#include "net/address.h"
#include "relay/mailbox.h"

#define TICKET_PREFIX "msm1"
#define TICKET_BLANKS " \t\r\n"
enum { TICKET_PREFIX_BYTES = sizeof TICKET_PREFIX - 1 };

struct ticket_bytes {
    uint8_t checksum[4];
    uint8_t relay_key[32];
    uint8_t id[MSY_MAILBOX_ID_BYTES];
    uint8_t secret[MSY_MAILBOX_SECRET_BYTES];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
};

static size_t ticket_len(const struct ticket_bytes *raw)
{
    return offsetof(struct ticket_bytes, address) + strlen(raw->address);
}

static uint32_t ticket_checksum(const struct ticket_bytes *raw)
{
    return msy_crc32c(0, (const uint8_t *)raw + sizeof raw->checksum,
                      ticket_len(raw) - sizeof raw->checksum);
}

void msy_mailbox_ticket_format(const struct msy_mailbox_ticket *ticket,
                               char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX])
{
    struct ticket_bytes raw;
    memcpy(raw.relay_key, ticket->at.relay_key, sizeof raw.relay_key);
    memcpy(raw.id, ticket->at.id, sizeof raw.id);
    memcpy(raw.secret, ticket->secret, sizeof raw.secret);
    memcpy(raw.address, ticket->at.address, sizeof raw.address);
    msy_put_be32(raw.checksum, ticket_checksum(&raw));
    memcpy(text, TICKET_PREFIX, sizeof TICKET_PREFIX);
    (void)msy_base64url_encode(text + TICKET_PREFIX_BYTES, &raw, ticket_len(&raw));
    msy_wipe(&raw, sizeof raw);
}

meshsync_status msy_mailbox_ticket_parse(const char *text, struct msy_mailbox_ticket *ticket,
                                         meshsync_error *error)
{
    struct ticket_bytes raw = {0};
    struct msy_address address;
    size_t len = 0;
    text += strspn(text, TICKET_BLANKS);
    if (strncmp(text, TICKET_PREFIX, TICKET_PREFIX_BYTES) != 0) {
        return msy_fail(
            error, MESHSYNC_E_INVALID,
            "%s: get one that begins with \"" TICKET_PREFIX "\" from the relay's operator",
            strncmp(text, "mst", 3) == 0 ? "this ticket is for joining a space, not for a mailbox"
                                         : "this is not a mailbox ticket");
    }
    text += TICKET_PREFIX_BYTES;
    const char *end = text + strcspn(text, TICKET_BLANKS);
    const bool good =
        end[strspn(end, TICKET_BLANKS)] == '\0' &&
        msy_base64url_decode(text, (size_t)(end - text), (uint8_t *)&raw, sizeof raw - 1, &len) &&
        len == ticket_len(&raw) && msy_get_be32(raw.checksum) == ticket_checksum(&raw) &&
        msy_address_parse(raw.address, &address, NULL) == MESHSYNC_OK;
    if (good) {
        memcpy(ticket->at.relay_key, raw.relay_key, sizeof raw.relay_key);
        memcpy(ticket->at.id, raw.id, sizeof raw.id);
        memcpy(ticket->secret, raw.secret, sizeof raw.secret);
        memcpy(ticket->at.address, raw.address, sizeof raw.address);
    }
    msy_wipe(&raw, sizeof raw);
    return good ? MESHSYNC_OK
                : msy_fail(error, MESHSYNC_E_INVALID,
                           "the mailbox ticket is damaged or incomplete: copy it again");
}
