/* once_file_test.c - how long the file with a job's last success and serial must be kept. */
#include "store/local/once_file.h"

#include "check.h"

#define DAY ((int64_t)24 * 3600000)
#define NOW (20000 * DAY)

int main(void) {
    static const struct {
        const char *what;
        bool is_needed;
        struct once_file file;
    } rows[] = {
        {"a serial, however old", true, {.has_serial = true, .used_ms = 1}},
        {"a success that still declines a run", true, {.success.until_ms = NOW + 1}},
        {"a success that has just ceased to", false, {.success.until_ms = NOW, .used_ms = NOW}},
        {"a job that is due tomorrow", true, {.success.due_ms = NOW + DAY}},
        {"a job that has been late for 35 days", true, {.success.due_ms = NOW - 35 * DAY}},
        {"a job that has been late for 36 days", false, {.success.due_ms = NOW - 36 * DAY}},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(once_file_is_needed(&rows[i].file, NOW) == rows[i].is_needed, "the file is %s for %s",
              rows[i].is_needed ? "kept" : "not kept", rows[i].what);
    return check_done();
}
