/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of a multipart upload that creates an object, and never replaces one. */
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

static meshsync_status multipart_exists(struct s3_client *client)
{
    return msy_fail(&client->reply.error, MESHSYNC_E_EXISTS,
                    "the bucket '%.63s' already has an object '%.110s'; choose another name",
                    client->request.url.bucket, client->request.key);
}

meshsync_status s3_begin(struct s3_client *client)
{
    const struct s3_call call = {.method = "POST",
                                 .permission = "s3:PutObject",
                                 .key = client->request.key,
                                 .query = {{"uploads", ""}},
                                 .headers = {{S3_MARK_HEADER, client->request.mark}},
                                 .body = span_of(""),
                                 .root = "InitiateMultipartUploadResult"};
    /* This only saves work. Credentials that cannot read rely on the condition at the end. */
    meshsync_status status = s3_probe(client);
    if (status == MESHSYNC_OK) {
        return multipart_exists(client);
    }
    if (status == MESHSYNC_E_NOT_FOUND || client->response.status == 403) {
        status = s3_perform(client, &call);
    }
    /* Cloudflare R2 would reject growing parts only at the end of the upload. */
    client->reply.equal_parts =
        s3_field_is(&client->response, S3_SERVER, "cloudflare") ||
        strstr(client->settings.url.endpoint, ".r2.cloudflarestorage.com") != NULL;
    return status == MESHSYNC_OK ? s3_reply_token(client, S3_UPLOAD_ID) : status;
}

meshsync_status s3_part(struct s3_client *client)
{
    char number[24];
    (void)snprintf(number, sizeof number, "%ju", (uintmax_t)client->request.offset);
    const struct s3_call call = {
        .method = "PUT",
        .permission = "s3:PutObject",
        .key = client->request.key,
        .query = {{"partNumber", number}, {"uploadId", client->request.token}},
        .body = {client->memory, (size_t)client->request.len},
        .needs_etag = true};
    const meshsync_status status = s3_perform(client, &call);
    return status == MESHSYNC_OK ? s3_reply_token(client, S3_ETAG) : status;
}

static void multipart_list_parts(struct text *xml, const char *etags, size_t len)
{
    text_add_str(xml,
                 "<CompleteMultipartUpload xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">");
    for (size_t at = 0, number = 1; at < len; at++, number++) {
        text_printf(xml, "<Part><PartNumber>%zu</PartNumber><ETag>", number);
        for (; at < len && etags[at] != '\0'; at++) {
            text_printf(xml, strchr("&<>", etags[at]) != NULL ? "&#%d;" : "%c", etags[at]);
        }
        text_add_str(xml, "</ETag></Part>");
    }
    text_add_str(xml, "</CompleteMultipartUpload>");
}

meshsync_status s3_complete(struct s3_client *client)
{
    struct text xml = {.len = 0};
    multipart_list_parts(&xml, client->memory, (size_t)client->request.len);
    struct s3_call call = {.method = "POST",
                           .permission = "s3:PutObject",
                           .key = client->request.key,
                           .query = {{"uploadId", client->request.token}},
                           .headers = {{"if-none-match", "*"}, {"content-type", "application/xml"}},
                           .body = text_span(&xml),
                           .root = "CompleteMultipartUploadResult"};
    meshsync_status status = s3_perform(client, &call);
    /* Backblaze B2 and Google Cloud Storage reject the condition. A last look replaces it. */
    if (status == MESHSYNC_E_IO &&
        (client->response.status == 501 || client->response.status == 400)) {
        call.headers[0].value = NULL;
        status = s3_probe(client);
        status = status == MESHSYNC_E_NOT_FOUND ? s3_perform(client, &call)
                 : status == MESHSYNC_OK        ? multipart_exists(client)
                                                : status;
    }
    text_fini(&xml);
    if (status == MESHSYNC_OK) {
        return status;
    }
    /* An earlier attempt may have succeeded although its answer was lost. */
    const meshsync_error cause = client->reply.error;
    const bool taken = client->response.status == 412;
    client->request.patient = 0;
    const meshsync_status found = s3_probe(client);
    if (found == MESHSYNC_OK &&
        (s3_field_is(&client->response, S3_MARK, client->request.mark) ||
         s3_field_is(&client->response, S3_GOOGLE_MARK, client->request.mark))) {
        return MESHSYNC_OK;
    }
    if (found == MESHSYNC_OK || taken) {
        return multipart_exists(client);
    }
    return msy_fail(&client->reply.error, status, "%s%s",
                    found == MESHSYNC_E_NOT_FOUND ? "" : "the whole object may or may not exist: ",
                    cause.message);
}

meshsync_status s3_abort(struct s3_client *client)
{
    const struct s3_call call = {.method = "DELETE",
                                 .permission = "s3:AbortMultipartUpload",
                                 .key = client->request.key,
                                 .query = {{"uploadId", client->request.token}}};
    const meshsync_status status = s3_perform(client, &call);
    return s3_is_error(client, 404, "NoSuchUpload") ? MESHSYNC_OK : status;
}
