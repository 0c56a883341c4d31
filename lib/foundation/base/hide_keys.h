/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps read keys out of error messages, which quote arguments and end up in the logs of jobs. */
#ifndef MSY_BASE_HIDE_KEYS_H
#define MSY_BASE_HIDE_KEYS_H

#include <string.h>

/* Returns the length of the read key, or the long start of one, at `text`, or else 0. */
static inline size_t msy_key_text_len(const char *text)
{
    const size_t len =
        strncmp(text, "msk1", 4) == 0
            ? strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
            : 0;
    return len > 64 ? len : 0; /* No name is that long, and the secrets begin later. */
}

static inline void msy_hide_keys(char *text)
{
    static const char hint[] = "[a read key, which belongs in MESHNODE_KEY]";
    for (char *at = text; (at = strstr(at, "msk1")) != NULL; at++) {
        const size_t len = msy_key_text_len(at);
        if (len > 0) {
            memmove(at + sizeof hint - 1, at + len, strlen(at + len) + 1);
            memcpy(at, hint, sizeof hint - 1);
        }
    }
}

#endif
