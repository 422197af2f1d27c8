/* map_test.c - which pair of --map-address counts, and which texts are no map. */
#include "conf/map.h"

#include <stdio.h>
#include <string.h>

#include "check.h"

static void leads(const char *map, const char *host, const char *wanted, const char *sentence) {
    struct endpoint server = {.port = "6379"};
    char place[ENDPOINT_TEXT_BYTES] = "";
    int length;

    snprintf(server.host, sizeof server.host, "%s", host);
    if (map_address(map, &server))
        address_format_endpoint(&server, place);
    check(!map_find_bad_pair(map, &length) && strcmp(place, wanted) == 0, "%s", sentence);
}

int main(void) {
    static const char *const bad[] = {"",      ",",       "a",       "a=",    "=b",      "a=b=c",
                                      "a:0=b", "a=b:1e3", "a:=b",    "a = b", "::1=b",   "a=[::1",
                                      "a=b/1", "a=b c",   "a=b # c", "*=b",   "a=b;c=d", "a=u@b"};
    int length;

    leads("a:6379=b:1", "a", "b:1", "host and port are replaced");
    leads("a=b", "a", "b:6379", "a TO without a port keeps the announced one");
    leads("a:1=b", "a", "", "another port is another address");
    leads("ab=c,b=c", "a", "", "a part of a name is another host");
    leads("a:6379=b a=c", "a", "b:6379", "a FROM with a port wins");
    leads("a=b,\ta=c:2 ", "a", "c:2", "otherwise the last pair does");
    leads("a=b b=c", "a", "b:6379", "a TO is not mapped again");
    leads("Db.Test=b", "DB.test", "b:6379", "the case of a name does not count");
    leads("[fd00:0::1]:6379=[::1]:7", "fd00::1", "[::1]:7", "nor does the spelling of IPv6");
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        check(map_find_bad_pair(bad[i], &length) != NULL, "'%s' is no map", bad[i]);
    return check_done();
}
