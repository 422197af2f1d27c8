/* kept_token_test.c - an acquire that may have left its lock held keeps its temporary token file
 * and names it, but only if there is such a file. */
#include "cli/acquire/token_output.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "check.h"
#include "store/local/local.h"

static char directory[256], file[300], said[1024];

/* Prepares the token file `path`, writes it if `publishes`, and then asks to keep the temporary
 * file. What vlock says is then in `said`. */
static bool keeps(const char *path, bool publishes) {
    struct options options = {0};
    struct startup_state started = {0};
    struct context ctx = {.options = &options, .name = "n", .prefix = "", .token = "t"};
    struct lock lock = {.token = "t", .ttl_ms = 60000, .fence = 7};
    struct token_output output;
    struct error why;
    int errors = dup(STDERR_FILENO), ends[2];
    ssize_t length;

    token_output_init(&output);
    output.form = path ? FORM_FILE : FORM_JSON;
    output.path = path;
    if (pipe(ends) != 0 || token_output_prepare(&output, &ctx, 60000, &started, &why) != DONE ||
        (publishes && token_output_write(&output, &ctx, &lock, &why) != DONE))
        return false;
    dup2(ends[1], STDERR_FILENO);
    token_output_keep_tempfile(&output, &ctx);
    token_output_close(&output);
    dup2(errors, STDERR_FILENO);
    close(errors);
    close(ends[1]);
    length = read(ends[0], said, sizeof said - 1);
    said[length > 0 ? length : 0] = '\0';
    close(ends[0]);
    return true;
}

/* Returns true if `said` has the path of a readable file in quotes. */
static bool names_a_file(void) {
    char path[sizeof said];

    return sscanf(said, "%*[^']'%1023[^']", path) == 1 && access(path, R_OK) == 0;
}

int main(void) {
    local_make(directory);
    snprintf(file, sizeof file, "%s/token", directory);
    check(keeps(NULL, false) && !*said, "without a token file, nothing is said");
    check(keeps(file, false) && strstr(said, "/.token.") && names_a_file(),
          "the temporary file stays, and the message has its path");
    check(keeps(file, true) && !*said && access(file, R_OK) == 0,
          "once it has become the token file, no temporary file is named");
    local_remove(directory);
    return check_done();
}
