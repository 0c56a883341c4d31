/* SPDX-License-Identifier: Apache-2.0 */
/* Gets the temporary keys of a container's role from the agent of ECS or EKS Pod Identity. The URL,
 * the token and the answer may all be secret, so no message quotes them. */
#include <string.h>

#include "base/error.h"
#include "drivers/s3/client.h"

/* The file is read each time, because its owner replaces the token before it expires. */
static meshsync_status container_token(struct text *token, meshsync_error *error)
{
    const char *path = s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *given = s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    const int number = path != NULL ? s3_file_read(path, token) : 0;
    if (number != 0) {
        return msy_fail_errno(
            error, MESHSYNC_E_REFUSED, number,
            "check AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE; cannot read the token");
    }
    text_add_str(token, path == NULL && given != NULL ? given : "");
    while (token->len > 0 && (unsigned char)token->data[token->len - 1] <= ' ') {
        token->len--;
    }
    return strcspn(text_str(token), "\r\n") == token->len
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          "the container's authorization token must be one line; check "
                          "AWS_CONTAINER_AUTHORIZATION_TOKEN or its file");
}

static meshsync_status container_verdict(struct s3_client *client, const struct s3_client *agent)
{
    meshsync_error *error = &client->reply.error;
    const long http = agent->response.status;
    if (agent->result == CURLE_ABORTED_BY_CALLBACK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "meshnode has ended");
    }
    if (agent->result != CURLE_OK) {
        client->next = S3_BACK_OFF;
        return msy_fail(error, MESHSYNC_E_IO,
                        "cannot reach the container's credential agent: %.80s; check that it runs, "
                        "and the AWS_CONTAINER_CREDENTIALS_* variables",
                        curl_easy_strerror(agent->result));
    }
    if (http == 429 || http >= 500) {
        client->reply.throttled += http == 429;
        client->next = S3_BACK_OFF;
        return msy_fail(error, http == 429 ? MESHSYNC_E_BUSY : MESHSYNC_E_IO,
                        "the container's credential agent answered HTTP %ld; try again later",
                        http);
    }
    return http == 200 ? MESHSYNC_OK
                       : msy_fail(error, MESHSYNC_E_REFUSED,
                                  "the container's credential agent answered HTTP %ld; check the "
                                  "container's role and the AWS_CONTAINER_* variables",
                                  http);
}

meshsync_status s3_container_fetch(struct s3_client *client, const char *url,
                                   struct s3_credentials *credentials)
{
    static struct s3_client agent;
    struct text token = {.len = 0};
    meshsync_status status = container_token(&token, &client->reply.error);
    if (status == MESHSYNC_OK) {
        agent.curl = client->curl;
        agent.settings = client->settings; /* Borrowed. */
        s3_response_clear(&agent.response);
        s3_exchange_unsigned(&agent, url, text_str(&token));
        status = container_verdict(client, &agent);
    }
    text_fini(&token);
    return status == MESHSYNC_OK
               ? s3_credentials_parse(credentials, text_span(&agent.response.body),
                                      S3_FROM_CONTAINER, s3_now_ms(client), &client->reply.error)
               : status;
}
