/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the place of meshsync's marked lines in another program's file, and replaces them. */
#include "versions/git_block.h"

#include <errno.h>
#include <string.h>

int git_block_edit(const struct msy_buf *before, struct msy_buf *after, size_t at,
                   const char *lines)
{
    const uint8_t *text = before->len > 0 ? before->data : (const uint8_t *)"";
    const size_t len = before->len;
    const uint8_t *begin = memmem(text, len, GIT_BLOCK_BEGIN, strlen(GIT_BLOCK_BEGIN));
    at = begin != NULL ? (size_t)(begin - text) : at;
    const uint8_t *end = memmem(text + at, len - at, GIT_BLOCK_END, strlen(GIT_BLOCK_END));
    if ((begin == NULL) != (end == NULL)) {
        return EBADMSG;
    }
    const size_t rest = end != NULL ? (size_t)(end - text) + strlen(GIT_BLOCK_END) : at;
    msy_buf_reset(after);
    const size_t start = msy_buf_begin(after);
    (void)msy_buf_append(after, text, at);
    if (lines != NULL) {
        (void)msy_buf_append(after, GIT_BLOCK_BEGIN, strlen(GIT_BLOCK_BEGIN));
        (void)msy_buf_append(after, lines, strlen(lines));
        (void)msy_buf_append(after, GIT_BLOCK_END, strlen(GIT_BLOCK_END));
    }
    (void)msy_buf_append(after, text + rest, len - rest);
    return msy_buf_end(after, start) == MESHSYNC_OK ? 0 : ENOMEM;
}

size_t git_block_shell_line(const struct msy_buf *text)
{
    static const char *const shells[] = {"sh", "bash", "dash", "ksh", "zsh"};
    char line[256] = "";
    const uint8_t *end = text->len > 0 ? memchr(text->data, '\n', text->len) : NULL;
    const size_t len = end != NULL ? (size_t)(end - text->data) : sizeof line;
    memcpy(line, end != NULL ? (const void *)text->data : "", len < sizeof line ? len : 0);
    char *rest = NULL;
    const char *word = strncmp(line, "#!", 2) == 0 ? strtok_r(line + 2, " \t", &rest) : NULL;
    word = word != NULL && strrchr(word, '/') != NULL ? strrchr(word, '/') + 1 : NULL;
    word = word != NULL && strcmp(word, "env") == 0 ? strtok_r(NULL, " \t", &rest) : word;
    for (size_t i = 0; word != NULL && i < sizeof shells / sizeof *shells; i++) {
        if (strcmp(word, shells[i]) == 0) {
            return len + 1;
        }
    }
    return 0;
}
