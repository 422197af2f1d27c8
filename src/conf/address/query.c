/* query.c - parses a URL's query string, whose parameters are those of redis-py's
 * from_url().
 *
 * Python programs and vlock often read their URL from the same variable. So each parameter either
 * works as in redis-py, is ignored because it tunes a feature that vlock lacks, or is rejected. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/duration.h"
#include "base/text.h"
#include "conf/address/parts.h"

enum { NAME_BYTES = 32, REASON_BYTES = 256 };

enum meaning {
    /* ignored: it tunes a pool, a parser or retries, or asks for what vlock always does */
    IRRELEVANT,
    DATABASE,
    USER,
    PASSWORD,
    SECONDS,
    PATH,
    VERIFICATION,
    REFUSED
};

static const struct parameter {
    const char *name;
    enum meaning meaning;
    enum option option; /* SECONDS, PATH, VERIFICATION: the equivalent vlock option */
    const char *advice; /* REFUSED: what to do instead */
} parameters[] = {
    {"db", .meaning = DATABASE},
    {"username", .meaning = USER},
    {"password", .meaning = PASSWORD},
    {"socket_timeout", SECONDS, .option = OPT_REPLY_TIMEOUT},
    {"socket_connect_timeout", SECONDS, .option = OPT_CONNECT_TIMEOUT},
    {"ssl_ca_certs", PATH, .option = OPT_CACERT},
    {"ssl_certfile", PATH, .option = OPT_CERT},
    {"ssl_keyfile", PATH, .option = OPT_KEY},
    {"ssl_cert_reqs", VERIFICATION, .option = OPT_INSECURE},
    {"host", REFUSED, .advice = "write the host after the '//'"},
    {"port", REFUSED, .advice = "write the port after the host, as in valkey://HOST:PORT"},
    {"path", REFUSED, .advice = "write unix:///path/to.sock"},
    {"ssl_ca_data", REFUSED, .advice = "name a file with --cacert"},
    {"ssl_ca_path", REFUSED, .advice = "name a file with --cacert, or set SSL_CERT_DIR"},
    {"ssl_password", REFUSED, .advice = "name a key without a passphrase with --key"},
    {"ssl_ciphers", REFUSED, .advice = "remove it, and limit the server's ciphers"},
    {"ssl_min_version", REFUSED, .advice = "remove it, vlock uses TLS 1.2 or later"},
    {.name = "client_capa_redirect"},
    {.name = "client_name"},
    {.name = "decode_responses"},
    {.name = "encoding"},
    {.name = "encoding_errors"},
    {.name = "health_check_interval"},
    {.name = "legacy_responses"},
    {.name = "lib_name"},
    {.name = "lib_version"},
    {.name = "max_connections"},
    {.name = "protocol"},
    {.name = "retry_on_error"},
    {.name = "retry_on_timeout"},
    {.name = "socket_keepalive"},
    {.name = "socket_read_size"},
    {.name = "ssl"},
    {.name = "ssl_check_hostname"},
    {.name = "timeout"},
};

enum { PARAMETERS = sizeof parameters / sizeof *parameters };

/* Returns the parameter that `text` begins with, followed by a '='; or NULL. */
static const struct parameter *find_parameter(struct span text) {
    for (const struct parameter *p = parameters; p < parameters + PARAMETERS; p++)
        if (span_begins(text, p->name) &&
            span_begins(span_from(text, text.at + strlen(p->name)), "="))
            return p;
    return NULL;
}

static enum outcome parameter_error(const struct url_parser *r, const struct parameter *p,
                                    const char *fault, const char *advice) {
    char reason[REASON_BYTES];

    snprintf(reason, sizeof reason, "the parameter '%s' %s: %s", p->name, fault, advice);
    return address_parse_error(r, reason);
}

/* Returns true for a parameter that holds Sentinel credentials. Libraries spell these in many ways:
 * sentinel_username, sentinelPassword, sentinel-auth. */
static bool is_sentinel_credential(struct span pair) {
    static const char *const words[] = {"user", "pass", "auth"};
    size_t at = strlen("sentinel");

    if (pair.length <= at || strncasecmp(pair.at, "sentinel", at) != 0)
        return false;
    at += strchr("_-.", pair.at[at]) != NULL;
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (at + strlen(words[i]) <= pair.length &&
            strncasecmp(pair.at + at, words[i], strlen(words[i])) == 0)
            return true;
    return false;
}

/* Rejects an unknown parameter. The message names it only if it cannot be part of a password. */
static enum outcome unknown_parameter_error(const struct url_parser *r, struct span pair,
                                            bool after_password) {
    size_t length = strspn(pair.at, "abcdefghijklmnopqrstuvwxyz_-");
    char reason[REASON_BYTES];

    if (is_sentinel_credential(pair))
        return address_parse_error(r,
                                   "the Sentinels' login is no parameter: use --sentinel-user and "
                                   "--sentinel-password-file");
    if (after_password)
        return address_parse_error(r,
                                   "an unknown parameter follows the password: remove it, or write "
                                   "the password's '&' as %26");
    if (length > NAME_BYTES || length >= pair.length || pair.at[length] != '=')
        length = 0;
    snprintf(reason, sizeof reason,
             "unknown parameter%s%.*s%s: remove it; 'vlock help store' lists the options",
             length ? " '" : "", (int)length, pair.at, length ? "'" : "");
    return address_parse_error(r, reason);
}

/* Like text_percent_decode(), but also decodes '+' as a space, as query strings do. */
static bool decode_query_value(char *to, size_t size, struct span value) {
    const char *plus;

    while ((plus = span_find(value, '+'))) {
        size_t length;

        if (size < 2 || !text_percent_decode(to, size - 1, value.at, (size_t)(plus - value.at)))
            return false;
        length = strlen(to);
        to[length] = ' ';
        to += length + 1;
        size -= length + 1;
        value = span_from(value, plus + 1);
    }
    return text_percent_decode(to, size, value.at, value.length);
}

/* Decodes the username or password parameter into `to`, unless `to` is already set: as in redis-py,
 * credentials before the '@' take precedence. */
static enum outcome read_credential(const struct url_parser *r, const struct parameter *p, char *to,
                                    size_t size, struct span value) {
    if (*to || decode_query_value(to, size, value))
        return DONE;
    return parameter_error(r, p, "is too long, or holds a broken escape", "'%' is written %25");
}

/* Validates the decoded `value`, and rewrites it in the syntax of the equivalent option. Returns
 * NULL, or advice on what the value should be. */
static const char *validate_and_rewrite_value(enum meaning meaning, char *value) {
    const char *word = value + (strncasecmp(value, "cert_", 5) == 0 ? 5 : 0);
    int64_t ms;

    if (meaning == SECONDS)
        return duration_parse(value, &ms) && ms > 0 ? NULL
                                                    : "write seconds, at least 0.001, as in 0.5";
    if (meaning == PATH) /* the URL is passed to processes with other working directories */
        return *value == '/' && !text_has_control(value) ? NULL : "write an absolute path";
    if (strcasecmp(word, "none") == 0)
        memcpy(value, "yes", sizeof "yes");
    else if (strcasecmp(word, "required") == 0 || strcasecmp(word, "optional") == 0)
        memcpy(value, "no", sizeof "no");
    else
        return "write required or none";
    return NULL;
}

/* Stores the text and the decoded value of a parameter that corresponds to a vlock option. */
static enum outcome read_option_parameter(const struct url_parser *r, const struct parameter *p,
                                          struct span pair, struct span value) {
    struct address_query *query = &r->out->query;
    size_t used = strlen(query->text);
    char *to = query->values + used + 1; /* fits: a value is shorter than NAME=VALUE */
    char advice[REASON_BYTES / 2];
    const char *fault = "it is too long, or holds a broken escape";

    query->text[used] = used ? '&' : '?';
    if (text_copy(query->text + used + 1, sizeof query->text - used - 1, pair.at, pair.length) &&
        decode_query_value(to, value.length + 1, value))
        fault = validate_and_rewrite_value(p->meaning, to);
    query->value_at[p->option] = (uint16_t)(used + 1);
    if (!fault)
        return DONE;
    snprintf(advice, sizeof advice, "%s, or use --%s instead", fault, option_rows[p->option].name);
    return parameter_error(r, p, "has a bad value", advice);
}

static enum outcome read_parameter(const struct url_parser *r, const struct parameter *p,
                                   struct span pair) {
    struct span value = span_from(pair, pair.at + strlen(p->name) + 1);
    struct address *a = r->out;

    /* A password may follow the ';', and would be printed as part of this value. */
    if (p->meaning != PASSWORD && span_find(value, ';'))
        return parameter_error(r, p, "holds a ';'",
                               "separate parameters with '&', or write ';' as %3B");
    if (text_begins(p->name, "ssl") && !a->tls)
        return parameter_error(r, p, "is for TLS",
                               a->topology == ADDRESS_SENTINEL
                                   ? "write valkeys+sentinel://, or remove it"
                               : a->topology == ADDRESS_CLUSTER
                                   ? "write valkeys+cluster://, or remove it"
                                   : "write valkeys://, or remove it");
    switch (p->meaning) {
    case IRRELEVANT:
        break;
    case DATABASE:
        return address_read_database(r, value);
    case USER:
        a->user_alone = a->user_alone && *a->user;
        return read_credential(r, p, a->user, sizeof a->user, value);
    case PASSWORD:
        return read_credential(r, p, a->password, sizeof a->password, value);
    case REFUSED:
        return parameter_error(r, p, "is not supported", p->advice);
    case SECONDS:
    case PATH:
    case VERIFICATION:
        return read_option_parameter(r, p, pair, value);
    }
    return DONE;
}

enum outcome address_split_query(const struct url_parser *r, struct span *rest,
                                 struct span *query) {
    const char *mark = span_find(*rest, '?');

    *query = span_from(*rest, mark ? mark + 1 : rest->at + rest->length);
    if (span_find(*query, '@') && !find_parameter(*query))
        return address_parse_error(r, ADDRESS_ADVICE_ESCAPE);
    if (span_find(*query, '#'))
        return address_parse_error(r, "'#' in a parameter is written %23");
    *rest = mark ? span_before(*rest, mark) : *rest;
    return DONE;
}

enum outcome address_read_query(const struct url_parser *r, struct span query) {
    bool seen[PARAMETERS] = {false}, after_password = false;

    while (query.length > 0) {
        const char *end = span_find(query, '&');
        struct span pair = end ? span_before(query, end) : query;
        const struct parameter *p = find_parameter(pair);

        query = span_from(query, pair.at + pair.length + (end != NULL));
        if (pair.length == 0)
            continue;
        if (!p)
            return unknown_parameter_error(r, pair, after_password);
        if (seen[p - parameters])
            return parameter_error(r, p, "stands twice", "remove one");
        seen[p - parameters] = true;
        after_password = after_password || p->meaning == PASSWORD;
        if (read_parameter(r, p, pair) != DONE)
            return FAILED;
    }
    return DONE;
}

static const char *get_own_query_value(const struct address *address, enum option option) {
    uint16_t at = address->query.value_at[option];

    return at ? address->query.values + at : NULL;
}

const char *address_query_value(const struct address *address, enum option option) {
    bool is_timeout = option == OPT_CONNECT_TIMEOUT || option == OPT_REPLY_TIMEOUT;
    const char *found = get_own_query_value(address, option);
    int64_t longest_ms = 0, ms;

    for (unsigned i = 0; is_timeout && i < address->member_count; i++) {
        const char *value = get_own_query_value(&address->members[i], option);

        if (value && duration_parse(value, &ms) && ms > longest_ms) {
            longest_ms = ms;
            found = value;
        }
    }
    return found;
}
