/* SPDX-License-Identifier: Apache-2.0 */
/* Gets a role's temporary keys from the token service, STS, for a web identity or other keys. */
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

static void role_add(struct text *form, const char *name, struct span value)
{
    struct text copy = {.len = 0};
    if (value.data != NULL) {
        text_add(&copy, value.data, value.len);
        text_printf(form, "&%s=", name);
        s3_escape(form, text_str(&copy), "");
    }
    text_fini(&copy);
}

/* The file is read each time, because its owner replaces the token before it expires. */
static meshsync_status role_add_token(struct text *form, struct span file, meshsync_error *error)
{
    struct text path = {.len = 0};
    struct text token = {.len = 0};
    text_add(&path, file.data, file.len);
    const int number = s3_file_read(text_str(&path), &token);
    while (token.len > 0 && (unsigned char)token.data[token.len - 1] <= ' ') {
        token.len--;
    }
    role_add(form, "WebIdentityToken", text_span(&token));
    text_fini(&token);
    text_fini(&path);
    /* The variable may hold the token itself by mistake, so the message omits the path. */
    return number == 0 ? MESHSYNC_OK
                       : msy_fail_errno(error, MESHSYNC_E_REFUSED, number,
                                        "check AWS_WEB_IDENTITY_TOKEN_FILE or "
                                        "web_identity_token_file; cannot read the token");
}

/* The service's own message may quote the token, so only its code is shown. */
static meshsync_status role_verdict(struct s3_client *sts, const struct s3_call *call)
{
    struct s3_response *response = &sts->response;
    response->fields[S3_MESSAGE].len = 0;
    sts->credentials.source = "the role's source";
    sts->credentials.origin.len = 0;
    const meshsync_status status = s3_verdict(sts, call);
    const char *code = s3_field(response, S3_CODE);
    sts->next = strcmp(code, "IDPCommunicationError") == 0 ? S3_BACK_OFF : sts->next;
    return response->status / 100 != 4 || sts->next == S3_BACK_OFF
               ? status
               : msy_fail(&sts->reply.error, MESHSYNC_E_REFUSED,
                          "%.70s refused the role with HTTP %ld %.40s; check the role's ARN and "
                          "trust policy, and the token or the source keys",
                          sts->address.host.data, response->status,
                          s3_is_word(span_of(code)) ? code : "");
}

static meshsync_status role_request(struct s3_client *client, const struct s3_role *role,
                                    struct span form, struct s3_credentials *credentials)
{
    static struct s3_client sts;
    meshsync_error *error = &sts.reply.error;
    struct bucket_url url = {.addressing = "path", .timeout_ms = client->request.url.timeout_ms};
    const bool is_web = role->token_file.data != NULL;
    const struct s3_call call = {.method = "POST",
                                 .permission = "sts:AssumeRole",
                                 .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                                 .body = form,
                                 .root = is_web ? "AssumeRoleWithWebIdentityResponse"
                                                : "AssumeRoleResponse"};
    memcpy(url.region, client->request.url.region, sizeof url.region);
    sts.curl = client->curl;
    sts.credentials = role->caller; /* Borrowed. */
    sts.skew_ms = client->skew_ms;
    sts.fixed = client->fixed | S3_FIX_REGION;
    sts.next = S3_GIVE_UP;
    s3_response_clear(&sts.response);
    meshsync_status status = s3_settings_resolve(&sts.settings, &url, &client->profile, error);
    status = status == MESHSYNC_OK ? s3_exchange(&sts, &call) : status;
    status = status == MESHSYNC_OK ? role_verdict(&sts, &call) : status;
    if (status == MESHSYNC_OK) {
        status = s3_credentials_take(credentials, &sts.response.fields[S3_KEY_ID],
                                     is_web ? "the web identity" : "the assumed role",
                                     s3_now_ms(client), error);
    }
    client->skew_ms = sts.skew_ms;
    client->fixed |= sts.fixed & S3_FIX_CLOCK;
    client->next = sts.next;
    client->reply.throttled += status == MESHSYNC_E_BUSY;
    return status == MESHSYNC_OK
               ? status
               : msy_fail(&client->reply.error, status, "STS: %s", error->message);
}

meshsync_status s3_role_assume(struct s3_client *client, const struct s3_role *role,
                               struct s3_credentials *credentials)
{
    const bool is_web = role->token_file.data != NULL;
    struct text form = {.len = 0};
    text_printf(&form, "Action=AssumeRole%s&Version=2011-06-15", is_web ? "WithWebIdentity" : "");
    role_add(&form, "RoleArn", role->arn);
    role_add(&form, "RoleSessionName",
             role->session.data != NULL ? role->session : span_of("meshsync"));
    role_add(&form, "DurationSeconds", role->seconds);
    role_add(&form, "ExternalId", is_web ? span_of(NULL) : role->external_id);
    meshsync_status status =
        is_web ? role_add_token(&form, role->token_file, &client->reply.error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = role_request(client, role, text_span(&form), credentials);
    }
    text_fini(&form);
    return status;
}
