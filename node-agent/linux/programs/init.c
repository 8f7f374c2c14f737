// PID 1 of a container of the process runtime. Mounts /proc, drops its privileges, reaps orphans, and forwards signals to
// the container's program. node-agent/runtime/src/linux/init_process.rs starts it with:
//
//   UID, GID         In the environment: the user to change to. Without them, init keeps its user.
//   standard input   A pipe from the supervisor. Init exits when the pipe closes, and the kernel then kills the container.
//   standard output  A pipe for the report: "ready", or what failed. After a failure, the exit code is the errno.
//   standard error   The container's output. It replaces standard output after the report.

#include <fcntl.h>
#include <linux/capability.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/prctl.h>

#include "runtime.h"
#include "user.h"

enum { STDIN, STDOUT, STDERR };

// The container's program is the next process in the PID namespace.
enum { MAIN_PID = 2 };

// All signals but SIGCHLD, as the kernel's signal set.
static const unsigned long AWAITED_SIGNALS = ~(1UL << (SIGCHLD - 1));

// Reports `failure` and exits if `result` is a negated errno.
static void check(long result, const char *failure) {
    if (result < 0) {
        print(STDOUT, failure);
        SYSCALL(exit, -result);
    }
}

static void set_up_signals(void) {
    // The kernel's struct sigaction, which differs from that of the C library.
    static const struct {
        void (*handler)(int);
        unsigned long flags, restorer, mask;
    } ignore = {SIG_IGN, 0, 0, 0};
    // Blocked signals stay pending until forward_signals takes them.
    check(SYSCALL(rt_sigprocmask, SIG_BLOCK, &AWAITED_SIGNALS, NULL, sizeof AWAITED_SIGNALS), "signals cannot be blocked");
    // The kernel reaps the children of a process that ignores SIGCHLD (wait(2)).
    check(SYSCALL(rt_sigaction, SIGCHLD, &ignore, NULL, sizeof ignore.mask), "SIGCHLD cannot be ignored");
}

// The container may open /proc/1/fd/1 only if init has the container's user, has no capability that the container lacks,
// and is dumpable (ptrace(2)).
static void drop_privileges(const char *uid, const char *gid) {
    int was_root = SYSCALL(getuid) == 0;
    if (uid != NULL && gid != NULL) {
        // A user namespace can deny setgroups(2) to all its processes. The container then keeps the groups, too.
        long cleared = SYSCALL(setgroups, 0, NULL);
        check(cleared == -EPERM ? 0 : cleared, "its supplementary groups cannot be dropped");
        check(change_user(uid, gid), "its user and group cannot be changed");
    }
    // A container that stays root has all capabilities of init. Init needs them to signal a program that changes its user.
    int stays_root = was_root && SYSCALL(getuid) == 0;
    if (!stays_root) {
        // Not constant, because capset(2) may write to its header.
        struct __user_cap_header_struct this_process = {_LINUX_CAPABILITY_VERSION_3, 0};
        static const struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0, 0, 0}, {0, 0, 0}};
        check(SYSCALL(capset, &this_process, none), "its capabilities cannot be dropped");
    }
    check(SYSCALL(prctl, PR_SET_DUMPABLE, 1), "it cannot be made dumpable");
}

// Asks for SIGIO when standard input closes. Must follow the change of user: the kernel sends the signal with the
// permissions that the caller of F_SETOWN had (fcntl(2)).
static void watch_supervisor(void) {
    check(SYSCALL(fcntl, STDIN, F_SETOWN, SYSCALL(getpid)), "it cannot watch the supervisor");
    check(SYSCALL(fcntl, STDIN, F_SETFL, O_ASYNC), "it cannot watch the supervisor");
}

// Returns when the supervisor has exited.
static void forward_signals(void) {
    for (;;) {
        long number = SYSCALL(rt_sigtimedwait, &AWAITED_SIGNALS, NULL, NULL, sizeof AWAITED_SIGNALS);
        if (number == SIGIO) {
            return;
        }
        // The wait fails with EINTR after init was stopped and continued.
        if (number > 0) {
            SYSCALL(kill, MAIN_PID, number);
        }
    }
}

static int run(char **arguments, char **environment) {
    set_up_signals();
    // Otherwise ps(1) would show the number of the descriptor from which init was executed.
    SYSCALL(prctl, PR_SET_NAME, arguments[0]);
    check(SYSCALL(mount, "proc", "/proc", "proc", MS_NOSUID | MS_NODEV | MS_NOEXEC, NULL), "/proc cannot be mounted");
    drop_privileges(variable(environment, "UID="), variable(environment, "GID="));
    watch_supervisor();
    // The write fails if the supervisor exited before init watched it.
    if (print(STDOUT, "ready") < 0) {
        return EPIPE;
    }
    check(SYSCALL(dup3, STDERR, STDOUT, 0), ", but its output cannot be redirected");
    forward_signals();
    return 0;
}
