/* SPDX-License-Identifier: Apache-2.0 */
/* Finds notAfter in a certificate (RFC 5280, 4.1), because meshnode links no TLS library. */
#include "health/certificate.h"

#include <meshsync/meshsync.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum {
    DER_INTEGER = 2,
    DER_UTC_TIME = 0x17,
    DER_LONG_TIME = 0x18,
    DER_SEQUENCE = 0x30,
    DER_VERSION = 0xa0
};

/* Removes the first element if it has the tag, and returns its content. Otherwise returns none. */
static meshsync_bytes der_take(meshsync_bytes *from, uint8_t tag)
{
    const meshsync_bytes none = {NULL, 0};
    const uint8_t *at = from->data;
    if (from->len < 2 || at[0] != tag) {
        return none;
    }
    const size_t head = at[1] < 0x80 ? 2 : 2 + (size_t)(at[1] - 0x80);
    size_t len = at[1] < 0x80 ? at[1] : 0;
    if (head > 5 || head > from->len) {
        return none;
    }
    for (size_t i = 2; i < head; i++) {
        len = len << 8 | at[i];
    }
    if (len > from->len - head) {
        return none;
    }
    *from = (meshsync_bytes){at + head + len, from->len - head - len};
    return (meshsync_bytes){at + head, len};
}

static bool der_take_time(meshsync_bytes *from, int64_t *unix_s)
{
    meshsync_bytes text = der_take(from, DER_UTC_TIME);
    const size_t omitted = text.len > 0 ? 2 : 0; /* The digits of the century. */
    int pairs[7] = {0};
    text = omitted > 0 ? text : der_take(from, DER_LONG_TIME);
    if (text.len != 15 - omitted || text.data[text.len - 1] != 'Z') {
        return false;
    }
    for (size_t i = omitted; i < 14; i++) {
        const int digit = text.data[i - omitted] - '0';
        if (digit < 0 || digit > 9) {
            return false;
        }
        pairs[i / 2] = pairs[i / 2] * 10 + digit;
    }
    const int century = omitted == 0 ? pairs[0] : pairs[1] < 50 ? 20 : 19;
    struct tm utc = {.tm_year = century * 100 + pairs[1] - 1900,
                     .tm_mon = pairs[2] - 1,
                     .tm_mday = pairs[3],
                     .tm_hour = pairs[4],
                     .tm_min = pairs[5],
                     .tm_sec = pairs[6]};
    *unix_s = timegm(&utc);
    return *unix_s != -1;
}

static bool certificate_expiry(meshsync_bytes der, int64_t *expires_s)
{
    int64_t begins_s = 0;
    meshsync_bytes whole = der_take(&der, DER_SEQUENCE);
    meshsync_bytes fields = der_take(&whole, DER_SEQUENCE);
    (void)der_take(&fields, DER_VERSION);
    (void)der_take(&fields, DER_INTEGER);  /* The serial number. */
    (void)der_take(&fields, DER_SEQUENCE); /* The algorithm. */
    (void)der_take(&fields, DER_SEQUENCE); /* The issuer. */
    meshsync_bytes validity = der_take(&fields, DER_SEQUENCE);
    return der_take_time(&validity, &begins_s) && der_take_time(&validity, expires_s);
}

bool certificate_next(const char **pem, int64_t *expires_s)
{
    static const char begin[] = "-----BEGIN CERTIFICATE-----";
    bool found = false;
    for (const char *text = NULL; !found && (text = strstr(*pem, begin)) != NULL;) {
        text += strlen(begin);
        const size_t text_len = strcspn(text, "-");
        uint8_t *der = malloc(text_len + 1);
        size_t len = 0;
        found = der != NULL &&
                sodium_base642bin(der, text_len, text, text_len, " \t\r\n", &len, NULL,
                                  sodium_base64_VARIANT_ORIGINAL) == 0 &&
                certificate_expiry((meshsync_bytes){der, len}, expires_s);
        free(der);
        *pem = text + text_len;
    }
    return found;
}
