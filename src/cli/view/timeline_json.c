/* timeline_json.c - prints a timeline as JSON. */
#include "base/json.h"
#include "cli/view/timeline.h"
#include "lock/report.h"

static void print_json_text_or_null(FILE *to, const char *member, const char *text) {
    json_string_member(to, member, *text ? text : NULL);
}

/* `name` may be NULL. */
static void print_event(FILE *to, const char *name, const struct event *event) {
    const struct token_holder actor = timeline_actor(event);

    fprintf(to, "{\"event\":\"%s\"", event_words[event->kind]);
    if (name)
        json_string_member(to, "name", name);
    fprintf(to, ",\"event_known\":%s", event->is_unsure ? "false" : "true");
    fputs(",\"started\":", to);
    report_instant(to, event->of.started_ms);
    report_number(to, "duration_ms", timeline_has_duration(event), (uint64_t)event->of.duration_ms);
    print_json_text_or_null(to, "host", actor.host);
    report_number(to, "pid", actor.pid > 0, (uint64_t)actor.pid);
    print_json_text_or_null(to, "user", event->user);
    print_json_text_or_null(to, "sudo_user", event->sudo_user);
    print_json_text_or_null(to, "note", actor.note);
    report_number(to, "fence", event->of.fence != 0, event->of.fence);
    print_json_text_or_null(to, "outcome", event->of.outcome);
    report_number(to, "status", event->of.status >= 0, (uint64_t)event->of.status);
    report_number(to, "step_status", event->step_status != 0, (uint64_t)event->step_status);
    fprintf(to, ",\"released_at_exit\":%s", event->is_by_keeper ? "true" : "false");
    fprintf(to, ",\"superseded\":%s", event->is_superseded ? "true" : "false");
    print_json_text_or_null(to, "output", event->output);
    report_number(to, "unseen", true, event->unseen);
    report_number(to, "dropped", true, event->dropped);
    putc('}', to);
}

/* Counts the events that are missing since the last failure. */
static uint64_t count_dropped(const struct timeline *timeline) {
    struct event event;
    uint64_t dropped = 0;

    for (size_t i = 0; i < timeline->count; i++) {
        if (event_is_failure(timeline_unpack(&timeline->rows[i], &event)))
            break;
        dropped += event.dropped;
    }
    return dropped;
}

void timeline_print_json(FILE *to, const struct timeline *timeline) {
    struct event event;

    report_number(to, "kept", true, timeline->is_quorum ? 1 : EVENTS_KEPT);
    if (!timeline->has_names) {
        report_number(to, "unseen", true, timeline->unseen);
        report_number(to, "dropped", true, count_dropped(timeline));
    }
    fputs(",\"events\":[", to);
    for (size_t i = 0; i < timeline->count; i++) {
        const struct timeline_row *row = &timeline->rows[i];

        fputs(i ? "," : "", to);
        print_event(to, timeline->has_names ? row->name : NULL, timeline_unpack(row, &event));
    }
    putc(']', to);
}
