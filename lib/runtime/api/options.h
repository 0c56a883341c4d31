/* SPDX-License-Identifier: Apache-2.0 */
/* The table of node options. Defaults, ranges, error messages and documentation derive from it. */
#ifndef MSY_API_OPTIONS_H
#define MSY_API_OPTIONS_H

#include <stdbool.h>

#include <meshsync/options.h>

enum msy_option_kind {
    MSY_OPTION_TEXT = 1,  /* const char *, borrowed. */
    MSY_OPTION_U64 = 2,   /* uint64_t. */
    MSY_OPTION_BYTES = 3, /* uint64_t. The text form may end in KiB, MiB, GiB or TiB. */
    MSY_OPTION_U32 = 4,
    MSY_OPTION_I32 = 5
};

struct msy_option {
    const char *name;
    enum msy_option_kind kind;
    size_t offset; /* Offset in meshsync_options. */
    uint64_t initial;
    uint64_t min;
    uint64_t max;
    bool zero; /* True if 0 is allowed although it is outside the range. The value 0 then has a
                  special meaning. */
};

/* Returns all options except the callbacks, which have no text form. */
const struct msy_option *msy_options_table(size_t *count);
/* Copies the application's options over the defaults, and checks every option. */
meshsync_status msy_options_complete(const meshsync_options *given, meshsync_options *full,
                                     meshsync_error *error);

#endif
