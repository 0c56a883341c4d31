/* SPDX-License-Identifier: Apache-2.0 */
/* Compares adding and reading a large file on an encrypted and an unencrypted node. The file has
 * 16 KiB for each of --puts. */
#include <stdio.h>

#include "own.h"

enum { FILES_UNIT_BYTES = 16384, FILES_RANGE_BYTES = 4096 };
enum files_kind { FILES_ADD, FILES_READ, FILES_RANGES, FILES_KINDS };
static uint64_t buffer[(1 << 20) / 8];

static void files_make(const char *path, uint64_t units)
{
    uint64_t state = 1;
    FILE *file = fopen(path, "wbe");
    for (uint64_t unit = 0; unit < units && file != NULL; unit++) {
        for (size_t i = 0; i < FILES_UNIT_BYTES / 8; i++) {
            buffer[i] = state = state * UINT64_C(6364136223846793005) + 1;
        }
        (void)fwrite(buffer, 1, FILES_UNIT_BYTES, file);
    }
    if (file == NULL || ferror(file) || fclose(file) != 0) {
        kit_fail(path, "cannot write it");
    }
}

static void files_measure(meshsync_space *space, const char *path, uint64_t units,
                          struct kit_figures figures[FILES_KINDS])
{
    const uint64_t size = units * FILES_UNIT_BYTES;
    const uint64_t ranges = units / 10 + 1;
    meshsync_reference reference;
    meshsync_content *content = NULL;
    meshsync_error error;
    size_t got = 0;
    double start_s = kit_now_s();
    kit_ok(meshsync_content_add(space, path, NULL, &reference, &error), &error, "add");
    kit_add(&figures[FILES_ADD], (double)size / 1e6 / (kit_now_s() - start_s));
    start_s = kit_now_s();
    kit_ok(meshsync_content_open(space, &reference.value, NULL, &content, &error), &error, "open");
    for (uint64_t at = 0; at < size; at += got) {
        kit_ok(meshsync_content_read(content, at, buffer, sizeof buffer, &got, &error), &error,
               "read");
    }
    kit_add(&figures[FILES_READ], (double)size / 1e6 / (kit_now_s() - start_s));
    start_s = kit_now_s();
    for (uint64_t i = 0; i < ranges; i++) {
        const uint64_t at = kit_pick(i, units) * FILES_UNIT_BYTES;
        kit_ok(meshsync_content_read(content, at, buffer, FILES_RANGE_BYTES, &got, &error), &error,
               "read");
    }
    kit_add(&figures[FILES_RANGES], (double)ranges / (kit_now_s() - start_s));
    meshsync_content_close(content);
}

static void files_round(bool encrypts, const char *path, uint64_t units,
                        struct kit_figures figures[FILES_KINDS])
{
    struct own_store own;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.encrypt = encrypts;
    options.secret = own_secret;
    options.cost = MESHSYNC_COST_MINIMAL;
    own_options = &options;
    own_open(&own);
    own_options = NULL;
    files_measure(own.space, path, units, figures);
    own_close(&own);
}

int main(int argc, char **argv)
{
    static const char *const what[] = {"adding a large file", "reading a large file",
                                       "reading 4 KiB at random"};
    static struct kit_figures figures[2][FILES_KINDS];
    struct kit_options options = {.puts = 500, .batch = 1, .single = 1, .rounds = 3};
    char folder[KIT_PATH_BYTES_MAX];
    char path[KIT_PATH_BYTES_MAX + 8];
    kit_options(argc, argv, &options);
    kit_folder(folder);
    (void)snprintf(path, sizeof path, "%s/file", folder);
    files_make(path, options.puts);
    for (uint64_t round = 0; round < 2 * options.rounds; round++) {
        files_round(round % 2 == 1, path, options.puts, figures[round % 2]);
    }
    kit_remove(folder);
    for (size_t i = 0; i < FILES_KINDS; i++) {
        kit_print(&(struct kit_report){.bench = "encrypted_files",
                                       .what = what[i],
                                       .unit = i == FILES_RANGES ? "reads/s" : "MB/s",
                                       .against = "an unencrypted node",
                                       .n = options.puts,
                                       .larger_is_better = true,
                                       .bare = &figures[0][i],
                                       .meshsync = &figures[1][i]});
    }
    return 0;
}
