/* names_test.c - which lock names `vlock crontab` may have given to the job of a program. */
#include "cli/crontab/names.h"

#include "check.h"

int main(void) {
    static const char *const generated[] = {"backup-5dc6b7", "backup-5dc6b7-root",
                                            "backup-5dc6b7-2-root"};
    static const char *const others[] = {"backup",         "backup-",          "backup-5dc6b",
                                         "backup-5dc6b7a", "backup-5dc6b7x",   "backup-weekly",
                                         "backup_5dc6b7",  "backup-db-5dc6b7", "backups-5dc6b7",
                                         "report-5dc6b7",  "my-backup-5dc6b7"};

    for (size_t i = 0; i < sizeof generated / sizeof *generated; i++)
        check(crontab_name_is_of_program(generated[i], "backup"), "%s is a job of backup",
              generated[i]);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        check(!crontab_name_is_of_program(others[i], "backup"), "%s is not", others[i]);
    return check_done();
}
