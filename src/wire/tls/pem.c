/* pem.c - normalizes PEM text, and recognizes binary formats that users mistake for PEM. */
#include "wire/tls/pem.h"

#include <stdbool.h>
#include <string.h>

#include "base/text.h"

#define DASHES "-----"

enum { DER_INTEGER = 0x02, DER_IDENTIFIER = 0x06, DER_SEQUENCE = 0x30, PKCS12_VERSION = 3 };

/* Returns advice on converting a DER, PKCS #7 or PKCS #12 file to PEM, or NULL for any other
 * content. Each of these formats is an ASN.1 SEQUENCE, whose first member identifies it. */
static const char *explain_binary_format(const unsigned char *bytes, size_t length) {
    const unsigned char *first;

    if (length < 16 || bytes[0] != DER_SEQUENCE || bytes[1] > 0x84)
        return NULL;
    first = bytes + 2 + (bytes[1] > 0x80 ? bytes[1] - 0x80 : 0);
    if (first[0] == DER_INTEGER && first[2] == PKCS12_VERSION)
        return "it is PKCS #12, not PEM: convert it (openssl pkcs12 -nodes -in FILE -out NEW); an "
               "old file also needs -legacy";
    if (first[0] == DER_INTEGER)
        return "it is a key in DER, not in PEM: convert it (openssl pkey -inform der -in FILE "
               "-out NEW)";
    if (first[0] == DER_IDENTIFIER)
        return "it is PKCS #7, not PEM: convert it (openssl pkcs7 -inform der -print_certs -in "
               "FILE -out NEW)";
    if (first[0] != DER_SEQUENCE || bytes[1] < 0x80)
        return NULL;
    if (first[1] < 0x80 && first[2] == DER_IDENTIFIER)
        return "it is an encrypted key in DER, not in PEM: convert it (openssl pkcs8 -inform der "
               "-in FILE -out NEW)";
    return "it is a certificate in DER, not in PEM: convert it (openssl x509 -inform der -in FILE "
           "-out NEW)";
}

static bool is_begin_line(const char *line) {
    const char *end = text_begins(line, DASHES "BEGIN ") ? strstr(line + 1, DASHES) : NULL;

    return end && !end[strlen(DASHES)];
}

/* Appends `line` at `to`, and returns the new end. Splits an END and a BEGIN marker that share a
 * line. Increments *blocks for a BEGIN marker. */
static char *append_line(char *to, const char *line, unsigned *blocks) {
    const char *end = text_begins(line, DASHES "END ") ? strstr(line + 1, DASHES) : NULL;
    const char *next = end ? strstr(end + strlen(DASHES), DASHES "BEGIN ") : NULL;

    if (next) {
        to = stpcpy(mempcpy(to, line, (size_t)(end - line)), DASHES "\n");
        line = next;
    }
    *blocks += is_begin_line(line);
    /* The headers of an encrypted key end with an empty line. */
    return stpcpy(stpcpy(to, line), text_begins(line, "DEK-Info:") ? "\n\n" : "\n");
}

size_t pem_normalize(char *to, const char *from, size_t length, const char **fault) {
    char *text = to + 2 * TEXTFILE_BYTES(length), *end = to, *line;
    size_t whole = textfile_decode(text, from, length);
    bool is_text = strlen(text) == whole, marked = strstr(text, DASHES "BEGIN ");
    unsigned blocks = 0;

    *end = '\0';
    while ((line = textfile_next_line(&text)) != NULL)
        if (*(line = textfile_trim(line)))
            end = append_line(end, line, &blocks);
    if (blocks)
        *fault = is_text ? NULL : "it has a NUL byte: save it as UTF-8 text";
    else if (marked)
        *fault = "its PEM has no line that is only -----BEGIN ...-----: restore its line breaks, "
                 "without quotes around them";
    else
        *fault = explain_binary_format((const unsigned char *)from, length);
    return (size_t)(end - to);
}
