/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes the editing of an existing hook. Installing twice equals installing once, and uninstalling
 * restores a hook that had no block. */
#include <stdlib.h>
#include <string.h>

#include "versions/git_block.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { GIVEN, INSTALLED, EDITED, TEXTS };

static bool edit_gives(struct msy_buf *texts, const char *lines, size_t expected)
{
    const struct msy_buf *text = &texts[INSTALLED];
    return git_block_edit(text, &texts[EDITED], lines != NULL ? git_block_shell_line(text) : 0,
                          lines) == 0 &&
           msy_bytes_equal(msy_buf_bytes(&texts[EDITED]), msy_buf_bytes(&texts[expected]));
}

static void check_hook(struct msy_buf *texts)
{
    const struct msy_buf *given = &texts[GIVEN];
    const size_t at = git_block_shell_line(given);
    if (at > given->len || (at > 0 && given->data[at - 1] != '\n')) {
        abort();
    }
    const bool had_block = given->len > 0 && memmem(given->data, given->len, GIT_BLOCK_BEGIN,
                                                    strlen(GIT_BLOCK_BEGIN)) != NULL;
    if (git_block_edit(given, &texts[INSTALLED], at, "true\n") == 0 &&
        (!edit_gives(texts, "true\n", INSTALLED) ||
         (!had_block && !edit_gives(texts, NULL, GIVEN)))) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct msy_alloc alloc;
    struct msy_buf texts[TEXTS];
    msy_alloc_init(&alloc, NULL, NULL, 0);
    for (size_t i = 0; i < TEXTS; i++) {
        msy_buf_init(&texts[i], &alloc, size + 4096);
    }
    if (msy_buf_append(&texts[GIVEN], data, size) == MESHSYNC_OK) {
        check_hook(texts);
    }
    for (size_t i = 0; i < TEXTS; i++) {
        msy_buf_fini(&texts[i]);
    }
    return 0;
}
