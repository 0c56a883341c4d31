/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the fixture of the mailbox tests. */
#include "unit/relay/mailbox_kit.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

void post_start(struct post *post)
{
    meshsync_error error;
    char address[API_PATH_BYTES_MAX + 16];
    char bound[MESHSYNC_ADDRESS_BYTES_MAX];
    (void)snprintf(address, sizeof address, "unix:%s/s", post->root);
    post->node = api_open(post->folder);
    API_OK(meshsync_node_start(post->node, &error));
    API_OK(meshsync_node_listen(post->node, address, bound, &error));
}

void post_stop(struct post *post)
{
    assert_int_equal(meshsync_node_close(post->node), MESHSYNC_OK);
    post->node = NULL;
}

struct post *post_open(uint64_t quota_bytes)
{
    meshsync_error error;
    char text[MESHSYNC_MAILBOX_TICKET_BYTES_MAX];
    struct post *post = calloc(1, sizeof *post);
    assert_non_null(post);
    msy_alloc_init(&post->alloc, NULL, NULL, 0);
    api_folder(post->root);
    api_join(post->folder, post->root, "node");
    post_start(post);
    API_OK(meshsync_mailbox_create(post->node, "m", quota_bytes, NULL, text, &error));
    API_OK(msy_mailbox_ticket_parse(text, &post->ticket, &error));
    API_OK(msy_mailbox_claim(post_client(post, 0), post->ticket.secret, msy_key_name("s"), &error));
    const struct msy_mailbox_device listed = post_entry(post, 1, MSY_MAILBOX_LISTED);
    API_OK(msy_mailbox_allow(post_client(post, 0), &listed, 1, false, &error));
    return post;
}

void post_close(struct post *post)
{
    post_stop(post);
    for (uint32_t i = 0; i < POST_DEVICES; i++) {
        msy_mailbox_free(post->clients[i]);
        msy_identity_free(post->identities[i]);
    }
    assert_int_equal(post->alloc.bytes_used, 0);
    api_remove(post->root);
    free(post);
}

struct msy_mailbox_device post_entry(struct post *post, uint32_t device, uint8_t role)
{
    meshsync_error error;
    struct msy_mailbox_device entry = {.role = role};
    if (post->identities[device] == NULL) {
        msy_put_be32(entry.key, device);
        API_OK(msy_identity_new(entry.key, &post->identities[device], &error));
    }
    memcpy(entry.key, msy_identity_public(post->identities[device]), sizeof entry.key);
    return entry;
}

struct msy_mailbox *post_client(struct post *post, uint32_t device)
{
    meshsync_error error;
    (void)post_entry(post, device, 0);
    if (post->clients[device] == NULL) {
        API_OK(msy_mailbox_new(&post->alloc, post->identities[device], &post->ticket.at,
                               &post->clients[device], &error));
    }
    return post->clients[device];
}

meshsync_mailbox_info post_info(struct post *post)
{
    meshsync_error error;
    meshsync_mailbox_info info = {.size = sizeof info};
    API_OK(meshsync_mailbox_get_info(post->node, "m", &info, &error));
    return info;
}

uint64_t post_file_bytes(struct post *post)
{
    char pattern[API_PATH_BYTES_MAX];
    glob_t found = {0};
    uint64_t bytes = 0;
    api_join(pattern, post->folder, "mailboxes/*.bin");
    (void)glob(pattern, 0, NULL, &found);
    api_join(pattern, post->folder, "mailboxes/*.pack");
    (void)glob(pattern, GLOB_APPEND, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat file;
        assert_int_equal(stat(found.gl_pathv[i], &file), 0);
        bytes += 1 + (uint64_t)file.st_blocks * 512;
    }
    globfree(&found);
    return bytes;
}

meshsync_bytes post_bytes(size_t size)
{
    enum { SHIFTS = 65521 };
    static uint8_t noise[POST_BYTES_MAX + SHIFTS];
    const uint8_t zeros[32] = {0};
    if (noise[0] == 0) {
        msy_stream(noise, sizeof noise, zeros, zeros);
    }
    return msy_bytes(noise + size % SHIFTS, size);
}

const uint8_t *post_name(size_t size)
{
    return post_bytes(size).data;
}

meshsync_status post_put(struct msy_mailbox *client, size_t size, uint64_t replace_before)
{
    struct msy_mailbox_position at;
    msy_mailbox_put_begin(client, replace_before);
    (void)msy_mailbox_put_write(client, post_bytes(size), NULL);
    return msy_mailbox_put_commit(client, &at, NULL);
}

meshsync_status post_put_blob(struct msy_mailbox *client, size_t size)
{
    const meshsync_status status =
        msy_mailbox_blob_put(client, post_name(size), post_bytes(size), NULL);
    return status == MESHSYNC_OK ? msy_mailbox_blobs_flush(client, NULL) : status;
}

uint64_t post_read(struct msy_mailbox *client, struct msy_mailbox_position *at)
{
    static uint8_t part[50000];
    meshsync_error error;
    struct msy_mailbox_page page = {.more = true};
    struct msy_mailbox_item item;
    uint64_t sum = 0;
    page.end = at != NULL ? *at : page.end;
    while (page.more) {
        API_OK(msy_mailbox_read(client, page.end, &page, &error));
        assert_false(page.reset);
        while (msy_mailbox_page_next(&page, &item)) {
            for (size_t done = 0; done < item.size; done += sizeof part) {
                const size_t len = msy_relay_min(sizeof part, item.size - done);
                API_OK(msy_mailbox_read_range(client, &item, done, part, len, &error));
                assert_int_equal(memcmp(part, post_bytes(item.size).data + done, len), 0);
            }
            sum += item.is_join ? 0 : item.size;
        }
    }
    if (at != NULL) {
        *at = page.end;
    }
    return sum;
}

static meshsync_status post_on_blob(void *user, size_t index, meshsync_bytes bytes)
{
    assert_int_equal(index, 0);
    assert_true(bytes.len == 0 || msy_bytes_equal(bytes, post_bytes(*(size_t *)user)));
    *(size_t *)user = bytes.len;
    return MESHSYNC_OK;
}

bool post_get_blob(struct msy_mailbox *client, size_t size)
{
    meshsync_error error;
    API_OK(msy_mailbox_blobs_get(client, post_name(size), 1, post_on_blob, &size, &error));
    return size > 0;
}
