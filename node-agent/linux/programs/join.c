// Joins control groups, changes its user, and then executes a program. node-agent/runtime/src/linux/join_program.rs starts it:
//
//   bosun-join [--user UID GID] CGROUP_PROCS_FILE... -- PROGRAM ARGUMENT...
//
// If it cannot join a group or drop its privileges, it exits with 125 and does not execute the program.

#include <fcntl.h>

#include "runtime.h"
#include "user.h"

enum { STDERR = 2, EXIT_FAILED = 125 };

// Prints what failed and exits if `result` is a negated errno.
static void check(long result, const char *action, const char *object) {
    if (result >= 0) {
        return;
    }
    // An errno has at most four digits.
    char digits[5];
    char *first = &digits[4];
    *first = '\0';
    for (long rest = -result; rest > 0 && first > digits; rest /= 10) {
        *--first = (char)('0' + rest % 10);
    }
    print(STDERR, "bosun-join: cannot ");
    print(STDERR, action);
    print(STDERR, object);
    print(STDERR, ": errno ");
    print(STDERR, first);
    print(STDERR, "\n");
    SYSCALL(exit, EXIT_FAILED);
}

// Returns a negated errno if it fails.
static long join(const char *path) {
    long file = SYSCALL(openat, AT_FDCWD, path, O_WRONLY | O_CLOEXEC);
    // 0 stands for the process that writes (cgroups(7)).
    return file < 0 ? file : print(file, "0");
}

// Lets a shell execute `command`. The shell runs a script that names no interpreter, or reports why it cannot.
static long execute_by_shell(char **command, char **environment) {
    size_t count = 0;
    while (command[count] != NULL) {
        count++;
    }
    const char *words[4 + count + 1];
    words[0] = "/bin/sh";
    words[1] = "-c";
    words[2] = "exec \"$@\"";
    words[3] = "sh";
    for (size_t index = 0; index <= count; index++) {
        words[4 + index] = command[index];
    }
    return SYSCALL(execve, words[0], words, environment);
}

static int run(char **arguments, char **environment) {
    char **next = arguments + 1;
    char **user = NULL;
    if (strip_prefix(*next, "--user")) {
        user = next + 1;
        next += 3;
    }
    for (; !strip_prefix(*next, "--"); next++) {
        check(join(*next), "write to ", *next);
    }
    // Only the agent's user may join the groups, so the user changes afterwards.
    if (user != NULL) {
        check(change_user(user[0], user[1]), "change to user ", user[0]);
    }
    char **command = next + 1;
    SYSCALL(execve, command[0], command, environment);
    check(execute_by_shell(command, environment), "execute ", command[0]);
    return EXIT_FAILED;
}
