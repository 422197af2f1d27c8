/* failure.c - why a command could not be run. Only called after a failure. */
#include <elf.h>
#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/file.h"
#include "base/progname.h"
#include "proc/child/internal.h"

enum { HEAD_BYTES = 4096, LOADER_BYTES = 256 };

/* The beginning of a file. */
struct head {
    char bytes[HEAD_BYTES];
    size_t length;
};

/* Finds the file for the command `name`, in PATH unless the name has a slash. Returns false if
 * there is none. */
static bool find_file(const char *name, char file[CHILD_FILE_BYTES], struct stat *found) {
    const char *path = child_search_path();

    if (strchr(name, '/')) {
        snprintf(file, CHILD_FILE_BYTES, "%s", name);
        return stat(file, found) == 0;
    }
    while (*name && path)
        if (child_next_path_candidate(&path, name, file) && stat(file, found) == 0 &&
            !S_ISDIR(found->st_mode))
            return true;
    return false;
}

static void read_file_start(const char *file, struct head *head) {
    ssize_t got = file_read_small(file, head->bytes, sizeof head->bytes);

    head->length = got > 0 ? (size_t)got : 0;
}

static bool is_elf(const struct head *head) {
    return head->length >= sizeof(Elf64_Ehdr) && memcmp(head->bytes, ELFMAG, SELFMAG) == 0;
}

/* Copies the path of an ELF file's dynamic loader (PT_INTERP) to `loader`. Searches only the
 * beginning of the file, where that path usually is. */
static bool find_elf_loader(const struct head *head, char loader[LOADER_BYTES]) {
    size_t at = 0, length = 0;

    if (head->bytes[EI_CLASS] == ELFCLASS64) {
        Elf64_Ehdr elf;
        Elf64_Phdr part;

        memcpy(&elf, head->bytes, sizeof elf);
        for (size_t i = 0; i < elf.e_phnum && !length; i++) {
            if (elf.e_phoff > head->length || elf.e_phoff + (i + 1) * sizeof part > head->length)
                return false;
            memcpy(&part, head->bytes + elf.e_phoff + i * sizeof part, sizeof part);
            if (part.p_type == PT_INTERP)
                at = (size_t)part.p_offset, length = (size_t)part.p_filesz;
        }
    } else {
        Elf32_Ehdr elf;
        Elf32_Phdr part;

        memcpy(&elf, head->bytes, sizeof elf);
        for (size_t i = 0; i < elf.e_phnum && !length; i++) {
            if (elf.e_phoff > head->length || elf.e_phoff + (i + 1) * sizeof part > head->length)
                return false;
            memcpy(&part, head->bytes + elf.e_phoff + i * sizeof part, sizeof part);
            if (part.p_type == PT_INTERP)
                at = part.p_offset, length = part.p_filesz;
        }
    }
    if (!length || length > LOADER_BYTES || at > head->length || length > head->length - at)
        return false;
    snprintf(loader, LOADER_BYTES, "%.*s", (int)length, head->bytes + at);
    return true;
}

static const char *machine_name(unsigned machine) {
    static const struct {
        unsigned machine;
        const char *name;
    } all[] = {{EM_386, "x86, 32 bits"}, {EM_X86_64, "x86_64"}, {EM_ARM, "ARM, 32 bits"},
               {EM_AARCH64, "aarch64"},  {EM_RISCV, "RISC-V"},  {EM_PPC64, "ppc64"},
               {EM_S390, "s390x"},       {EM_MIPS, "MIPS"},     {EM_PPC, "ppc"},
               {EM_SPARCV9, "sparc64"},  {258, "LoongArch"}};

    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (all[i].machine == machine)
            return all[i].name;
    return "another kind";
}

static enum outcome cannot_run(struct error *why, const char *name, const char *reason) {
    return error_set(why, FAILED, EXIT_CANNOT_EXECUTE, "cannot run '%s': %s", name, reason);
}

/* If a shell would read `name` as NAME=VALUE, returns the length of NAME; otherwise 0. */
static size_t assignment_name_length(const char *name) {
    size_t length = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_0123456789");

    return name[length] == '=' && !strchr("0123456789", *name) ? length : 0;
}

static bool is_shell_builtin(const char *name) {
    static const char *const words[] = {".",    "cd",     "eval",  "exec",  "export",
                                        "for",  "if",     "pushd", "set",   "source",
                                        "trap", "ulimit", "umask", "unset", "while"};

    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (strcmp(words[i], name) == 0)
            return true;
    return false;
}

/* Explains a command that was not found. `name` may be an assignment or a whole command line.
 * Messages end up in mails and logs, so `name` is printed only up to where a secret could begin. */
static enum outcome explain_not_found(const char *name, int error, struct error *why) {
    const char *reason = strchr(name, '/') ? strerror(error) : "not found in PATH";
    size_t plain = plain_path_length(name);
    char display[sizeof why->text];
    struct stat here;

    snprintf(display, sizeof display, "%.*s%s", (int)plain + 1, name,
             name[plain] && name[plain + 1] ? "..." : "");
    if (error != ENOENT)
        return cannot_run(why, display, strerror(error));
    if (assignment_name_length(name))
        return error_set(why, FAILED, EXIT_NOT_FOUND,
                         "cannot run '%s': %s: to set a variable: -- env %.*s=VALUE CMD", display,
                         reason, (int)assignment_name_length(name), name);
    if (is_shell_builtin(name))
        return error_set(why, FAILED, EXIT_NOT_FOUND,
                         "cannot run '%s': it is built into the shell: -- %s -c '%s ...'", name,
                         strcmp(name, "pushd") == 0 ? "bash" : "sh",
                         strcmp(name, "source") == 0 ? "." : name);
    if (!strchr(name, '/') && stat(name, &here) == 0 && S_ISREG(here.st_mode))
        return error_set(why, FAILED, EXIT_NOT_FOUND, "cannot run '%s': %s: did you mean './%s'?",
                         name, reason, name);
    return error_set(why, FAILED, EXIT_NOT_FOUND, "cannot run '%s': %s%s", display,
                     *name ? reason : "the command is empty",
                     strpbrk(name, " \t\n") ? ": for a shell command: -- sh -c 'COMMAND'" : "");
}

/* Explains an ENOENT for a file that exists: its ELF loader or its #! interpreter may be
 * missing. */
static enum outcome explain_missing_interpreter(const char *name, struct head *head, int error,
                                                struct error *why) {
    char loader[LOADER_BYTES], *end, *interpreter = head->bytes + 2;

    if (is_elf(head) && find_elf_loader(head, loader) && access(loader, F_OK) != 0)
        return error_set(why, FAILED, EXIT_CANNOT_EXECUTE,
                         "cannot run '%s': its loader '%s' does not exist: it was built for "
                         "another system",
                         name, loader);
    if (strncmp(head->bytes, "#!", 2) != 0)
        return cannot_run(why, name, strerror(error));
    interpreter += strspn(interpreter, " \t");
    end = interpreter + strcspn(interpreter, " \t\n");
    if (end > interpreter && end[-1] == '\r')
        return cannot_run(
            why, name,
            "its first line ends with a carriage return (Windows line ends): remove the "
            "carriage returns from the file");
    *end = '\0';
    if (access(interpreter, F_OK) == 0)
        return cannot_run(why, name, strerror(error));
    return error_set(why, FAILED, EXIT_CANNOT_EXECUTE,
                     "cannot run '%s': its interpreter '%s' does not exist: install it, or "
                     "correct the first line",
                     name, interpreter);
}

/* Explains an ENOEXEC: the kernel does not know the format of the file. */
static enum outcome explain_unknown_exec_format(const char *name, const struct head *head,
                                                struct error *why) {
    struct utsname system = {.machine = ""};
    Elf64_Half machine;

    if (is_elf(head)) {
        bool swapped = head->bytes[EI_DATA] !=
                       (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? ELFDATA2LSB : ELFDATA2MSB);

        uname(&system);
        memcpy(&machine, head->bytes + offsetof(Elf64_Ehdr, e_machine), sizeof machine);
        if (swapped)
            machine = (Elf64_Half)(machine << 8 | machine >> 8);
        if (strcmp(machine_name(machine), system.machine) == 0)
            return cannot_run(why, name, "it is a damaged program");
        return error_set(why, FAILED, EXIT_CANNOT_EXECUTE,
                         "cannot run '%s': it is a program for %s, and this is %s", name,
                         machine_name(machine), system.machine);
    }
    if (strncmp(head->bytes, "MZ", 2) == 0)
        return cannot_run(why, name, "it is a Windows program");
    return cannot_run(why, name, "it is neither a program nor a script that this system can run");
}

static enum outcome explain_permission_denied(const char *name, const struct stat *found,
                                              struct error *why) {
    if (S_ISDIR(found->st_mode))
        return cannot_run(why, name, "it is a directory");
    if (S_ISREG(found->st_mode) && !(found->st_mode & 0111))
        return cannot_run(why, name, "it is not executable: chmod +x it");
    return cannot_run(why, name, strerror(EACCES));
}

enum outcome child_explain_exec_error(const char *name, int error, struct error *why) {
    char file[CHILD_FILE_BYTES];
    struct stat found;
    struct head head;

    if (!find_file(name, file, &found))
        return explain_not_found(name, error, why);
    if (error == EACCES)
        return explain_permission_denied(name, &found, why);
    if (error != ENOENT && error != ENOEXEC)
        return cannot_run(why, name, strerror(error));
    read_file_start(file, &head);
    return error == ENOENT ? explain_missing_interpreter(name, &head, error, why)
                           : explain_unknown_exec_format(name, &head, why);
}
