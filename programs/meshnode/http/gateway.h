/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves files through the protocols of S3 and of the Hugging Face Hub (docs/reference/gateway.md).
 * As in request.h, a function that returns false has reported an error, unless it sends a response.
 */
#ifndef MESHNODE_HTTP_GATEWAY_H
#define MESHNODE_HTTP_GATEWAY_H

#include <time.h>

#include "files/links.h"
#include "http/gateway_syntax.h"
#include "http/request.h"
#include "workcopy/revision.h"

#define GATEWAY_NOW "now"
/* Marks an object of one part. Clients take an ETag without a dash for the MD5 of the file. */
#define S3_ETAG_SUFFIX "-1"

struct gateway_protocol {
    struct http_route route; /* For the metrics, the access log and the limits. */
    /* Parses the target, and authenticates the request. */
    bool (*admit)(struct request *request);
    bool (*respond)(struct request *request);
    bool (*respond_error)(struct request *request, unsigned status, const char *message);
    const char *etag_suffix;                                     /* Follows the id of a file. */
    const char *no_space, *no_version, *no_collection, *no_file; /* Error codes. */
};
extern const struct gateway_protocol gateway_s3, gateway_hub;

struct gateway {
    const struct gateway_protocol *protocol;
    const char *code; /* Of the error, or NULL to derive it from the status. */
    const char *space, *version, *collection, *path; /* As far as known, for the access log. */
    struct msy_data_set set;
    const char *pushed;           /* The only collection of a pushed path, or NULL. */
    struct msy_revision revision; /* Zeros for the current state. */
    char commit[GATEWAY_COMMIT_DIGITS + 1];
    uint64_t hlc; /* The time of the file. */
    struct reading reading;
    struct file_listing listing;
    struct gateway_cursor cursor;
    char space_name[MESHSYNC_NAME_BYTES_MAX + 1];
    char prefix[LISTING_NAME_BYTES];
};

/* Sets request->gateway if the request uses one of the protocols. */
bool gateway_select(struct request *request);
void gateway_free(struct gateway *gateway);
bool gateway_respond_error(struct request *request);

/* Parses the target from this offset on. Afterwards, none of its texts contains a zero. */
bool gateway_parse(struct request *request, size_t offset);
/* Sets the protocol's code for the error that follows, and returns the request. */
struct request *gateway_code(struct request *request, const char *code);
/* Reports a failure of the library, which never means "not found". */
bool gateway_check(struct request *request, meshsync_status status);

/* Gets the date and time of a timestamp in UTC. */
struct tm gateway_calendar(uint64_t hlc);

/* Opens a space or a path of a project by name, if the token covers it. Unless `next` is NULL, it
 * may name a path of the project `name`. */
bool gateway_open_space(struct request *request, const char *name, const char *next);
/* Gets the name of the only space that the token covers, or NULL. */
const char *gateway_only_space(const struct request *request);
/* Gets the name of what is open, for a message. */
const char *gateway_shown(const struct gateway *gateway);
/* Opens a snapshot at a tag, alias or commit, or of the current state if `name` is NULL. */
bool gateway_open_version(struct request *request, const char *name);
/* Checks that the node has caught up, and is still a member. Otherwise it can tell neither what is
 * missing, nor what an alias means. */
bool gateway_is_current(struct request *request);
/* Checks that, unless a tag is open. */
bool gateway_is_complete(struct request *request);
/* Reads the space's storage, if any, before a client learns the tag of an alias. */
void gateway_refresh(struct request *request);
/* Does that for an unknown version, and reports a failure. */
bool gateway_look_for(struct request *request, const char *name);
/* Returns E_NOT_FOUND unless the version has a collection that is served. */
meshsync_status gateway_probe(struct gateway *gateway, const char *collection);
/* Returns E_FORGOTTEN if files of the collection were erased from the version. */
meshsync_status gateway_verify(struct gateway *gateway, const char *collection);
/* Checks that the version has this collection, with all its files. */
bool gateway_open_collection(struct request *request, const char *name);
/* Reports a symbolic link that leads to no file. */
bool gateway_refuse_link(struct request *request, const char *path);
/* Prepares the download of a value, and closes the snapshot. */
bool gateway_offer(struct request *request, const meshsync_value *value);
/* Does that for a file. */
bool gateway_open_file(struct request *request, const char *collection, const char *path);
/* Reads a cursor, unless it is NULL, and lets the listing continue there. */
bool gateway_resume(struct request *request, const char *text);
/* Sets request->page.next if the listing has another page. */
bool gateway_suspend(struct request *request);
/* Sends the output, unless there was an error. */
bool gateway_send(struct request *request, const char *const *headers);

/* Lists a bucket into gateway->listing. */
bool s3_list(struct request *request);
/* Like gateway_open_version(), for the first part of a key. */
bool s3_open_version(struct request *request, const char *name);
/* Prepares the download of a file in S3_TAGS. */
bool s3_open_tag(struct request *request, const char *name);

enum { S3_CHECKSUM_BYTES = 25 };
/* Gets the MD5 of the prepared download in base64. The first time, this reads the whole file. */
bool s3_checksum(struct request *request, char text[S3_CHECKSUM_BYTES]);

#endif
