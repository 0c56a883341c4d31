/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the text of invitation tickets, and signs and verifies join proofs.
 * lib/data/access decides whether a ticket admits a device. */
#include "secure/ticket_format.h"

#include <string.h>

#include "base/error.h"

enum {
    TICKET_VERSION = 1,
    TICKET_VERSION_MAX = 4, /* The first byte of a ticket is the version of its space. */
    /* The prefix of a later ticket is still "mst2", so that programs which look for that prefix
     * keep working. Earlier releases refuse the ticket because of its first byte. */
    TICKET_PREFIX_PLAIN = 2,
    TICKET_PREFIX_MAX = 3, /* The prefix of a ticket with a label, a mailbox or a storage. */
    /* Flags in the first byte. They make earlier releases refuse the ticket under any prefix. */
    TICKET_HAS_STORAGE = 0x20,
    TICKET_HAS_LABEL = 0x40,
    TICKET_HAS_MAILBOX = 0x80,
    TICKET_FLAGS = TICKET_HAS_STORAGE | TICKET_HAS_LABEL | TICKET_HAS_MAILBOX,
    TICKET_CHECK_BYTES = 4,
    TICKET_RANDOM_BYTES = 20, /* Random part of the seed; the rest identifies the issuer. */
    TICKET_FIXED_BYTES = 1 + MESHSYNC_SPACE_ID_BYTES + MSY_SIGN_PUBLIC_BYTES +
                         MSY_SPACE_NONCE_BYTES + MSY_SPACE_SECRET_BYTES + MSY_SIGN_SEED_BYTES + 8 +
                         4 + 4,
    TICKET_BYTES_MAX = TICKET_FIXED_BYTES + 2 + MESHSYNC_NAME_BYTES_MAX + 1 +
                       MSY_TICKET_ADDRESSES_MAX * (2 + MSY_TICKET_ADDRESS_BYTES_MAX - 1) + 2 +
                       MESHSYNC_NAME_BYTES_MAX + MSY_SIGN_PUBLIC_BYTES + MSY_TICKET_MAILBOX_BYTES +
                       2 + MSY_TICKET_ADDRESS_BYTES_MAX - 1 + TICKET_CHECK_BYTES,
    JOIN_BYTES = MESHSYNC_SPACE_ID_BYTES + MSY_SIGN_PUBLIC_BYTES
};

static const char ticket_prefix[] = "mst1"; /* The digit is ticket_digit(). */
static const char read_key_prefix[sizeof ticket_prefix] = "msk1";

/* Returns the digit of the prefix that goes with a ticket's first byte, or 0 if there is none. */
static int ticket_digit(uint8_t first)
{
    const int version = first & ~TICKET_FLAGS;
    if (version < TICKET_VERSION || version > TICKET_VERSION_MAX) {
        return 0;
    }
    if ((first & TICKET_FLAGS) != 0) {
        return TICKET_PREFIX_MAX;
    }
    return version > TICKET_PREFIX_PLAIN ? TICKET_PREFIX_PLAIN : version;
}

static const char join_label[] = "meshsync join 1";
_Static_assert(TICKET_FIXED_BYTES == 145, "the layout in docs/internals/ticket.md");
_Static_assert(sizeof ticket_prefix + (TICKET_BYTES_MAX + 2) / 3 * 4 <= MSY_TICKET_TEXT_BYTES_MAX,
               "every ticket that is allowed fits");

void msy_space_id(uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                  const uint8_t founder[MSY_SIGN_PUBLIC_BYTES],
                  const uint8_t nonce[MSY_SPACE_NONCE_BYTES])
{
    static const char label[] = "meshsync space 1";
    const meshsync_bytes parts[] = {{(const uint8_t *)label, sizeof label - 1},
                                    {founder, MSY_SIGN_PUBLIC_BYTES},
                                    {nonce, MSY_SPACE_NONCE_BYTES}};
    msy_hash(space, MESHSYNC_SPACE_ID_BYTES, parts, 3);
}

static void ticket_checksum(meshsync_bytes content, bool is_read_key, uint8_t check[16])
{
    const char *label = is_read_key ? "meshsync read key 1" : "meshsync ticket 1";
    const meshsync_bytes parts[] = {{(const uint8_t *)label, strlen(label)}, content};
    msy_hash(check, 16, parts, 2);
}

/* ---- Validation shared by the encoder and the decoder ---- */

static const char *ticket_name_error(meshsync_bytes name)
{
    return msy_utf8_valid(name) && (name.len == 0 || memchr(name.data, 0, name.len) == NULL)
               ? NULL
               : "its name must be UTF-8 without NUL bytes";
}

bool msy_label_valid(meshsync_bytes label)
{
    bool good = label.len > 0 && label.len <= MESHSYNC_NAME_BYTES_MAX;
    for (size_t i = 0; good && i < label.len; i++) {
        const uint8_t c = label.data[i];
        good = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
               (i > 0 && (c == '.' || c == '-' || c == '_'));
    }
    return good;
}

static const char *ticket_label_error(meshsync_bytes label)
{
    return msy_label_valid(label) ? NULL : "its label is malformed";
}

/* Validates an address in a ticket. Control characters are rejected, because the address is logged
 * and passed to the DNS resolver. */
static const char *ticket_address_error(meshsync_bytes address)
{
    bool good = address.len > 0 && msy_utf8_valid(address);
    for (size_t i = 0; good && i < address.len; i++) {
        good = address.data[i] >= 0x20 && address.data[i] != 0x7f;
    }
    return good ? NULL : "an address is empty or not printable UTF-8";
}

/* Checks that the space id derives from the founder and nonce, so that a ticket cannot pair a space
 * with the wrong founder. */
static const char *ticket_space_error(const struct msy_ticket *ticket)
{
    uint8_t space[MESHSYNC_SPACE_ID_BYTES];
    if (ticket->label[0] != 0 && ticket->version < 2) {
        return "a space of version 1 cannot require a label";
    }
    msy_space_id(space, ticket->founder, ticket->nonce);
    return memcmp(space, ticket->space, sizeof space) == 0
               ? NULL
               : "its space id does not match its founder and nonce";
}

/* ---- Encoding (uses a fixed buffer, since reallocation could leave copies of secrets) ---- */

static void ticket_put(uint8_t *bytes, size_t *len, const void *data, size_t n)
{
    memcpy(bytes + *len, data, n);
    *len += n;
}

static const char *ticket_put_text(uint8_t *bytes, size_t *len, const char *text, size_t max,
                                   const char *(*validate)(meshsync_bytes))
{
    size_t n = strnlen(text, max);
    if (n == max) {
        return "a string is unterminated";
    }
    const char *problem = validate((meshsync_bytes){(const uint8_t *)text, n});
    if (problem == NULL) {
        msy_put_be16(bytes + *len, (uint16_t)n);
        *len += 2;
        ticket_put(bytes, len, text, n);
    }
    return problem;
}

/* Serializes a ticket. Returns NULL on success, or a description of the error. */
static const char *ticket_write(const struct msy_ticket *ticket, uint8_t bytes[TICKET_BYTES_MAX],
                                size_t *len)
{
    uint8_t check[16];
    const uint32_t version = ticket->version == 0 ? TICKET_VERSION : ticket->version;
    *len = 0;
    if (version > TICKET_VERSION_MAX) {
        return "its version is too new";
    }
    bytes[(*len)++] = (uint8_t)(version | (ticket->label[0] != 0 ? TICKET_HAS_LABEL : 0U) |
                                (ticket->storage[0] != 0 ? TICKET_HAS_STORAGE : 0U) |
                                (ticket->has_mailbox ? TICKET_HAS_MAILBOX : 0U));
    ticket_put(bytes, len, ticket->space, sizeof ticket->space);
    ticket_put(bytes, len, ticket->founder, sizeof ticket->founder);
    ticket_put(bytes, len, ticket->nonce, sizeof ticket->nonce);
    ticket_put(bytes, len, ticket->discovery, sizeof ticket->discovery);
    ticket_put(bytes, len, ticket->invite_seed, sizeof ticket->invite_seed);
    msy_put_be64(bytes + *len, ticket->expires_ms);
    msy_put_be32(bytes + *len + 8, ticket->role);
    msy_put_be32(bytes + *len + 12, ticket->uses_max);
    *len += 16;
    const char *problem = ticket_space_error(ticket);
    if (problem == NULL) {
        problem = ticket_put_text(bytes, len, ticket->name, sizeof ticket->name, ticket_name_error);
    }
    bytes[(*len)++] = (uint8_t)ticket->addresses_count;
    for (uint32_t i = 0; problem == NULL && i < ticket->addresses_count; i++) {
        problem = ticket_put_text(bytes, len, ticket->addresses[i], sizeof ticket->addresses[i],
                                  ticket_address_error);
    }
    if (problem == NULL && ticket->label[0] != 0) {
        problem =
            ticket_put_text(bytes, len, ticket->label, sizeof ticket->label, ticket_label_error);
    }
    if (problem == NULL && ticket->has_mailbox) {
        ticket_put(bytes, len, ticket->relay_key, sizeof ticket->relay_key);
        ticket_put(bytes, len, ticket->mailbox, sizeof ticket->mailbox);
        problem = ticket_put_text(bytes, len, ticket->relay_address, sizeof ticket->relay_address,
                                  ticket_address_error);
    }
    if (problem == NULL && ticket->storage[0] != 0) {
        problem = *len + 2 + strnlen(ticket->storage, sizeof ticket->storage) + TICKET_CHECK_BYTES >
                          TICKET_BYTES_MAX
                      ? "its addresses are too long"
                      : ticket_put_text(bytes, len, ticket->storage, sizeof ticket->storage,
                                        ticket_address_error);
    }
    ticket_checksum((meshsync_bytes){bytes, *len}, ticket->is_read_key, check);
    ticket_put(bytes, len, check, TICKET_CHECK_BYTES);
    return problem;
}

meshsync_status msy_ticket_encode(const struct msy_ticket *ticket, char *text,
                                  meshsync_error *error)
{
    uint8_t bytes[TICKET_BYTES_MAX];
    size_t len = 0;
    text[0] = 0;
    if (ticket->addresses_count > MSY_TICKET_ADDRESSES_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "a ticket has at most %d addresses, not %u",
                        (int)MSY_TICKET_ADDRESSES_MAX, (unsigned)ticket->addresses_count);
    }
    const char *problem = ticket_write(ticket, bytes, &len);
    if (problem == NULL) {
        memcpy(text, ticket_prefix, sizeof ticket_prefix - 1);
        text[sizeof ticket_prefix - 2] = (char)('0' + ticket_digit(bytes[0]));
        if (ticket->is_read_key) {
            memcpy(text, read_key_prefix, sizeof read_key_prefix - 1);
        }
        (void)msy_base64url_encode(text + sizeof ticket_prefix - 1, bytes, len);
    }
    msy_wipe(bytes, sizeof bytes);
    return problem == NULL ? MESHSYNC_OK
                           : msy_fail(error, MESHSYNC_E_INVALID, "invalid ticket: %s", problem);
}

/* ---- Decoding ---- */

/* The strings of a binary ticket, before validation. */
struct ticket_strings {
    bool has_label, has_storage;
    meshsync_bytes name, label, relay, storage;
    meshsync_bytes addresses[MSY_TICKET_ADDRESSES_MAX];
};

/* Reads a length-prefixed string. Returns false if the input is truncated. */
static bool ticket_get_text(struct msy_cursor *cursor, meshsync_bytes *text)
{
    uint16_t len = 0;
    return msy_cursor_be16(cursor, &len) && msy_cursor_bytes(cursor, len, text);
}

/* Reads the fields of a binary ticket. Strings are not copied or validated yet, because the
 * checksum must be verified first. Returns false if the input is truncated. */
static bool ticket_read(struct msy_cursor *cursor, struct msy_ticket *ticket,
                        struct ticket_strings *strings)
{
    uint8_t count = 0;
    if (!msy_cursor_copy(cursor, ticket->space, sizeof ticket->space) ||
        !msy_cursor_copy(cursor, ticket->founder, sizeof ticket->founder) ||
        !msy_cursor_copy(cursor, ticket->nonce, sizeof ticket->nonce) ||
        !msy_cursor_copy(cursor, ticket->discovery, sizeof ticket->discovery) ||
        !msy_cursor_copy(cursor, ticket->invite_seed, sizeof ticket->invite_seed) ||
        !msy_cursor_be64(cursor, &ticket->expires_ms) || !msy_cursor_be32(cursor, &ticket->role) ||
        !msy_cursor_be32(cursor, &ticket->uses_max) || !ticket_get_text(cursor, &strings->name) ||
        !msy_cursor_u8(cursor, &count)) {
        return false;
    }
    ticket->addresses_count = count;
    for (uint32_t i = 0; i < count && i < MSY_TICKET_ADDRESSES_MAX; i++) {
        if (!ticket_get_text(cursor, &strings->addresses[i])) {
            return false;
        }
    }
    if (strings->has_label && !ticket_get_text(cursor, &strings->label)) {
        return false;
    }
    const bool has_read = !ticket->has_mailbox ||
                          (msy_cursor_copy(cursor, ticket->relay_key, sizeof ticket->relay_key) &&
                           msy_cursor_copy(cursor, ticket->mailbox, sizeof ticket->mailbox) &&
                           ticket_get_text(cursor, &strings->relay));
    return has_read && (!strings->has_storage || ticket_get_text(cursor, &strings->storage));
}

static const char *ticket_copy_address(char *to, meshsync_bytes address)
{
    const char *problem = ticket_address_error(address);
    if (problem != NULL || address.len >= MSY_TICKET_ADDRESS_BYTES_MAX) {
        return problem != NULL ? problem : "an address is too long";
    }
    memcpy(to, address.data, address.len);
    return NULL;
}

/* Validates the strings and copies them into the ticket, whose string fields must be zeroed.
 * Returns NULL on success, or a description of the error. */
static const char *ticket_copy_strings(struct msy_ticket *ticket,
                                       const struct ticket_strings *strings)
{
    const meshsync_bytes name = strings->name;
    const char *problem = ticket_name_error(name);
    if (problem != NULL || name.len >= sizeof ticket->name) {
        return problem != NULL ? problem : "its name is too long";
    }
    if (name.len > 0) {
        memcpy(ticket->name, name.data, name.len);
    }
    for (uint32_t i = 0; problem == NULL && i < ticket->addresses_count; i++) {
        problem = ticket_copy_address(ticket->addresses[i], strings->addresses[i]);
    }
    if (problem == NULL && ticket->has_mailbox) {
        problem = ticket_copy_address(ticket->relay_address, strings->relay);
    }
    if (problem == NULL && strings->has_storage) {
        problem = ticket_copy_address(ticket->storage, strings->storage);
    }
    if (problem == NULL && strings->has_label) {
        problem = ticket_label_error(strings->label);
        if (problem == NULL) {
            memcpy(ticket->label, strings->label.data, strings->label.len);
        }
    }
    return problem != NULL ? problem : ticket_space_error(ticket);
}

static bool ticket_checksum_good(meshsync_bytes bytes, bool is_read_key)
{
    uint8_t check[16];
    if (bytes.len < TICKET_CHECK_BYTES) {
        return false;
    }
    meshsync_bytes content = {bytes.data, bytes.len - TICKET_CHECK_BYTES};
    ticket_checksum(content, is_read_key, check);
    return msy_secret_equal(check, content.data + content.len, TICKET_CHECK_BYTES);
}

/* Parses a binary ticket whose version has already been checked. Returns NULL on success, or a
 * description of the error. */
static const char *ticket_open(meshsync_bytes bytes, struct msy_ticket *ticket)
{
    struct msy_cursor cursor;
    uint8_t version = 0;
    msy_cursor_init(&cursor, bytes);
    (void)msy_cursor_u8(&cursor, &version);
    struct ticket_strings strings = {.has_label = (version & TICKET_HAS_LABEL) != 0,
                                     .has_storage = (version & TICKET_HAS_STORAGE) != 0};
    ticket->has_mailbox = (version & TICKET_HAS_MAILBOX) != 0;
    ticket->version = version & ~(uint32_t)TICKET_FLAGS;
    bool whole =
        ticket_read(&cursor, ticket, &strings) && msy_cursor_left(&cursor) >= TICKET_CHECK_BYTES;
    if (!ticket_checksum_good(bytes, ticket->is_read_key)) {
        return whole ? "it was altered: wrong checksum; copy it again"
                     : "it was cut short or altered";
    }
    if (ticket->addresses_count > MSY_TICKET_ADDRESSES_MAX) {
        return "it has too many addresses";
    }
    if (!whole || msy_cursor_left(&cursor) != TICKET_CHECK_BYTES) {
        return "its fields do not match its length";
    }
    return ticket_copy_strings(ticket, &strings);
}

/* Decodes the base64url part of the text. Returns NULL on success, or a description of the
 * error. */
static const char *ticket_text_error(const char *text, size_t text_len,
                                     uint8_t bytes[TICKET_BYTES_MAX], size_t *len)
{
    size_t prefix = sizeof ticket_prefix - 1;
    if (text_len <= prefix) {
        return "it was cut short";
    }
    if (text_len - prefix > (TICKET_BYTES_MAX * 4 + 2) / 3) {
        return "it is too long";
    }
    return msy_base64url_decode(text + prefix, text_len - prefix, bytes, TICKET_BYTES_MAX, len)
               ? NULL
               : "it is not base64url: it was cut short or altered";
}

meshsync_status msy_ticket_decode(const char *text, size_t text_len, struct msy_ticket *ticket,
                                  meshsync_error *error)
{
    uint8_t bytes[TICKET_BYTES_MAX];
    size_t len = 0;
    size_t common = sizeof ticket_prefix - 2; /* Compare the prefix without its last digit, which is
                                                 the format version. */
    memset(ticket, 0, sizeof *ticket);
    if (text_len > common && memcmp(text, read_key_prefix, common + 1) == 0) {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "invalid ticket: this is a read key; put it in MESHNODE_KEY, and pull");
    }
    if (text_len <= common || memcmp(text, ticket_prefix, common) != 0 || text[common] < '0' ||
        text[common] > '9') {
        return msy_fail(error, MESHSYNC_E_INVALID,
                        "invalid ticket: a ticket begins with \"mst1\", \"mst2\" or \"mst3\"");
    }
    const int version = text[common] - '0';
    if (version < TICKET_VERSION || version > TICKET_PREFIX_MAX) {
        return msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                        "unsupported ticket \"%.4s\": expected \"mst%d\" to \"mst%d\"", text,
                        (int)TICKET_VERSION, (int)TICKET_PREFIX_MAX);
    }
    meshsync_status status = MESHSYNC_OK;
    const char *problem = ticket_text_error(text, text_len, bytes, &len);
    if (problem == NULL && ticket_digit(bytes[0]) != version) {
        status = msy_fail(error, MESHSYNC_E_UNSUPPORTED, "the ticket has version %u, not %d",
                          (unsigned)bytes[0], version);
    } else if (problem == NULL) {
        problem = ticket_open((meshsync_bytes){bytes, len}, ticket);
    }
    if (problem != NULL) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "invalid ticket: %s", problem);
    }
    if (status != MESHSYNC_OK) {
        msy_ticket_wipe(ticket);
    }
    msy_wipe(bytes, len);
    return status;
}

meshsync_status msy_read_key_decode(const char *text, size_t text_len, struct msy_ticket *key,
                                    meshsync_error *error)
{
    uint8_t bytes[TICKET_BYTES_MAX];
    size_t len = 0;
    const size_t common = sizeof read_key_prefix - 2;
    const char *problem = NULL;
    bool is_newer = false;
    memset(key, 0, sizeof *key);
    key->is_read_key = true;
    if (text_len > common && memcmp(text, ticket_prefix, common) == 0) {
        problem = "it is a ticket, which a colleague clones; ask for a read key";
    } else if (text_len <= common || memcmp(text, read_key_prefix, common) != 0 ||
               text[common] < '1' || text[common] > '9') {
        problem = "it does not begin with \"msk1\"";
    } else if (text[common] != read_key_prefix[common]) {
        is_newer = true;
    } else if ((problem = ticket_text_error(text, text_len, bytes, &len)) == NULL) {
        is_newer = ticket_digit(bytes[0]) == 0 && ticket_checksum_good(msy_bytes(bytes, len), true);
        problem = ticket_open(msy_bytes(bytes, len), key);
    }
    msy_wipe(bytes, sizeof bytes);
    if (problem == NULL && !is_newer) {
        return MESHSYNC_OK;
    }
    msy_ticket_wipe(key);
    return is_newer ? msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                               "it was created by a later release; update meshsync")
                    : msy_fail(error, MESHSYNC_E_INVALID, "%s", problem);
}

static meshsync_bytes ticket_join_bytes(uint8_t out[sizeof join_label - 1 + JOIN_BYTES],
                                        const uint8_t *space, const uint8_t *device)
{
    size_t label_len = sizeof join_label - 1;
    memcpy(out, join_label, label_len);
    memcpy(out + label_len, space, MESHSYNC_SPACE_ID_BYTES);
    memcpy(out + label_len + MESHSYNC_SPACE_ID_BYTES, device, MSY_SIGN_PUBLIC_BYTES);
    return (meshsync_bytes){out, label_len + JOIN_BYTES};
}

void msy_ticket_prove(const struct msy_ticket *ticket, const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                      uint8_t proof[MSY_SIGN_BYTES])
{
    uint8_t message[sizeof join_label - 1 + JOIN_BYTES];
    msy_sign(proof, ticket_join_bytes(message, ticket->space, device), ticket->invite_seed);
}

bool msy_ticket_check_cached(struct msy_sig_cache *verified,
                             const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                             const uint8_t invite[MSY_SIGN_PUBLIC_BYTES],
                             const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                             const uint8_t proof[MSY_SIGN_BYTES])
{
    uint8_t message[sizeof join_label - 1 + JOIN_BYTES];
    return msy_verify_cached(verified, proof, ticket_join_bytes(message, space, device), invite);
}

bool msy_ticket_check(const uint8_t space[MESHSYNC_SPACE_ID_BYTES],
                      const uint8_t invite[MSY_SIGN_PUBLIC_BYTES],
                      const uint8_t device[MSY_SIGN_PUBLIC_BYTES],
                      const uint8_t proof[MSY_SIGN_BYTES])
{
    return msy_ticket_check_cached(NULL, space, invite, device, proof);
}

void msy_ticket_bind(uint8_t seed[MSY_SIGN_SEED_BYTES], const uint8_t issuer[MSY_SIGN_PUBLIC_BYTES])
{
    static const char label[] = "meshsync maker 1";
    const meshsync_bytes parts[] = {{(const uint8_t *)label, sizeof label - 1},
                                    {seed, TICKET_RANDOM_BYTES},
                                    {issuer, MSY_SIGN_PUBLIC_BYTES}};
    uint8_t hash[16];
    msy_hash(hash, sizeof hash, parts, 3);
    memcpy(seed + TICKET_RANDOM_BYTES, hash, MSY_SIGN_SEED_BYTES - TICKET_RANDOM_BYTES);
    msy_wipe(hash, sizeof hash);
}

bool msy_ticket_issued_by(const uint8_t seed[MSY_SIGN_SEED_BYTES],
                          const uint8_t device[MSY_SIGN_PUBLIC_BYTES])
{
    uint8_t bound[MSY_SIGN_SEED_BYTES];
    memcpy(bound, seed, sizeof bound);
    msy_ticket_bind(bound, device);
    const bool same = msy_secret_equal(bound, seed, sizeof bound);
    msy_wipe(bound, sizeof bound);
    return same;
}

void msy_ticket_wipe(struct msy_ticket *ticket)
{
    msy_wipe(ticket, sizeof *ticket);
}
