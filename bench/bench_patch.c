/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the size and the speed of patches between files, beside hashing the same bytes.
 * usage: bench_patch [FILE...]. The first file gets a whole copy, and each later one a patch
 * against the one before. The default is the program itself. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "content_store/content_store.h"
#include "kit.h"
#include "patch/patch.h"

static struct msy_alloc alloc;
static meshsync_error error;

struct version {
    int fd;
    struct msy_content_root root;
    struct msy_patch_chain plain;
    struct msy_buf bytes; /* Of its patch. */
};

static double cpu_s(void)
{
    return (double)clock() / CLOCKS_PER_SEC;
}

static meshsync_status read_file(void *user, uint64_t offset, void *buffer, size_t len)
{
    const struct version *version = user;
    return pread(version->fd, buffer, len, (off_t)offset) == (ssize_t)len ? MESHSYNC_OK
                                                                          : MESHSYNC_E_IO;
}

static meshsync_status read_patch(void *user, uint64_t offset, void *buffer, size_t len)
{
    const struct version *version = user;
    memcpy(buffer, version->bytes.data + offset, len);
    return MESHSYNC_OK;
}

static meshsync_status discard(void *user, uint64_t offset, meshsync_bytes chunks)
{
    (void)user;
    (void)offset;
    (void)chunks;
    return MESHSYNC_OK;
}

static void hash(struct version *version, const char *path)
{
    struct msy_cstore_added added;
    const struct msy_cstore_progress progress = {.report = NULL};
    version->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (version->fd < 0) {
        kit_fail(path, "cannot be opened");
    }
    kit_ok(msy_cstore_hash_file(&alloc, version->fd, &progress, &added, &error), &error, path);
    version->root = added.root;
    version->plain = (struct msy_patch_chain){.plain = {read_file, version, added.root.size}};
}

static void write_patch(struct version *version, const struct version *base)
{
    const struct msy_patch_job job = {.target_root = version->root,
                                      .base_root = base->root,
                                      .target = &version->plain,
                                      .base = &base->plain};
    struct msy_patch_writer *writer = NULL;
    meshsync_bytes bytes;
    msy_buf_init(&version->bytes, &alloc, SIZE_MAX);
    meshsync_status status = msy_patch_writer_new(&alloc, &job, &writer, &error);
    while (status == MESHSYNC_OK) {
        status = msy_patch_writer_next(writer, &bytes, &error);
        if (status == MESHSYNC_OK) {
            status = msy_buf_append(&version->bytes, bytes.data, bytes.len);
        }
    }
    kit_ok(status == MESHSYNC_E_END ? MESHSYNC_OK : status, &error, "write");
    msy_patch_writer_free(writer);
}

static void apply_patch(struct version *version, const struct version *base)
{
    const struct msy_patch_source source = {read_patch, version, version->bytes.len};
    const struct msy_patch_sink sink = {.write = discard};
    struct msy_patch *patch = NULL;
    kit_ok(msy_patch_open(&alloc, &source, &patch, &error), &error, "open");
    const struct msy_patch_chain chain = {base->plain.plain, {patch}, 1};
    kit_ok(msy_patch_apply(&alloc, &chain, 0, &sink, &error), &error, "apply");
    msy_patch_close(patch);
}

int main(int argc, char **argv)
{
    struct version versions[2] = {{.fd = -1}, {.fd = -1}};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    for (int i = argc > 1 ? 1 : 0; i < argc; i++) {
        struct version *version = &versions[i % 2], *base = &versions[1 - i % 2];
        const double start = cpu_s();
        hash(version, argv[i]);
        const double hashed = cpu_s();
        write_patch(version, base);
        const double written = cpu_s();
        apply_patch(version, base);
        printf("{\"bench\": \"patch\", \"file\": %d, \"bytes\": %llu, \"patch_bytes\": %zu, "
               "\"hash_cpu_s\": %.3f, \"write_cpu_s\": %.3f, \"apply_cpu_s\": %.3f}\n",
               i, (unsigned long long)version->root.size, version->bytes.len, hashed - start,
               written - hashed, cpu_s() - written);
        msy_buf_fini(&version->bytes);
        if (base->fd >= 0) {
            (void)close(base->fd);
        }
    }
    return 0;
}
